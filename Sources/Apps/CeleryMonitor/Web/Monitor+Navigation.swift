import CeleryProtocol
import CeleryWorker
import ChardAdmin
import ChardHistory
import ChardMonitorModel
import OrderedCollections
import Synchronization

extension Monitor {
    /// The entries of the navigation. Pages of features that are not set up are left out, but their URLs work.
    func sections(current: Section?) -> [Section] {
        Section.allCases.filter { $0 == current || isInUse($0) }
    }

    /// Leaves out Chard's built-in tasks that have never run, unless there are no others.
    func used(_ names: [String]) async -> [String] {
        let counted = Set((try? await history.countedNames(since: 0)) ?? [])
        func isBuiltIn(_ name: String) -> Bool {
            // Only a Python task has the option `async`.
            ["chard.", "ai.inference.", "ai.training.", "data.processing.", "system.health."].contains(
                where: name.hasPrefix
            )
                && catalog.description(of: name).map { $0.options["async"] == nil } == true
        }
        return names.allSatisfy(isBuiltIn) ? names : names.filter { !isBuiltIn($0) || counted.contains($0) }
    }

    private func isInUse(_ section: Section) -> Bool {
        switch section {
        case .processes, .approvals: processes != nil
        case .services: services.agent != nil
        case .autoscaler: history.hasAutoscaler.load(ordering: .relaxed)
        case .sessions: usesSessions
        case .doubts: !doubts.current.isEmpty
        case .workflows: history.hasWorkflows.load(ordering: .relaxed)
        case .deadLetters: broker.picture.queues.contains { $0.isDeadLetters && $0.ready > 0 }
        // Celery's workers ignore pauses and limits.
        case .flow: (try? flow()) != nil && (!holds.current.isEmpty || !fleet.isAllCelery)
        case .shards: shards != nil
        // With Redis, the first schedule can be created on the page.
        case .schedules: celery.results?.client != nil || !celery.configuration.beat.entries.isEmpty
        default: true
        }
    }

    /// Every Redis result backend could store sessions, so that alone does not count.
    private var usesSessions: Bool {
        guard celery.stateStore != nil else { return false }
        let configuration = celery.configuration
        return configuration.catalogue.partitions != nil || configuration.section(StateSettings.self).url != nil
            || inspector.known.values.contains { $0.stats?["sessions"]?.mapValue != nil }
    }
}
