import CeleryWorker
import ChardHistory
import Synchronization

extension Monitor {
    /// The entries of the navigation. Pages of features that are not set up are left out, but their URLs work.
    func sections(current: Section?) -> [Section] {
        Section.allCases.filter { $0 == current || isInUse($0) }
    }

    private func isInUse(_ section: Section) -> Bool {
        switch section {
        case .processes, .approvals: processes != nil
        case .services: services.agent != nil
        case .autoscaler: history.hasAutoscaler.load(ordering: .relaxed)
        case .sessions: celery.stateStore != nil
        case .doubts: !doubts.current.isEmpty
        case .shards: shards != nil
        // With Redis, the first schedule can be created on the page.
        case .schedules: celery.results?.client != nil || !celery.configuration.beat.entries.isEmpty
        default: true
        }
    }
}
