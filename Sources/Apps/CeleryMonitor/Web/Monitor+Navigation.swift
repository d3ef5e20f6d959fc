import CeleryProtocol
import CeleryWorker
import ChardAdmin
import ChardHistory
import ChardMonitorModel
import OrderedCollections
import Synchronization

extension Monitor {
    private static let builtInPrefixes = [
        "chard.", "ai.inference.", "ai.training.", "data.processing.", "system.health.",
    ]

    /// The entries of the navigation. Pages of features that are not set up are left out, but their URLs work.
    func sections(current: Section?) -> [Section] {
        Section.allCases.filter { $0 == current || isInUse($0) }
    }

    /// Leaves out Chard's built-in tasks that have never run, unless there are no others.
    func withoutUnusedBuiltIns(_ names: [String]) async -> [String] {
        let counted = Set((try? await history.countedNames(since: 0)) ?? [])
        return names.allSatisfy(isBuiltIn) ? names : names.filter { !isBuiltIn($0) || counted.contains($0) }
    }

    private func isBuiltIn(_ name: String) -> Bool {
        guard Self.builtInPrefixes.contains(where: name.hasPrefix), let task = catalog.description(of: name) else {
            return false
        }
        // An app may use the same prefix, but only a Python task has the option `async`.
        return task.options["async"] == nil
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
