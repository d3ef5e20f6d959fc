import CeleryProtocol
import CeleryWorker
import ChardAlerts
import ChardHistory
import ChardMonitorModel

extension Monitor {
    private static let groupSearchInterval = Duration.seconds(5)
    private static let maxWorkflowsSearchedForGroups = 40
    /// How long a page waits for a search.
    private static let groupSearchTimeout = Duration.milliseconds(100)

    /// Searches the newest workflows of Celery's workers for groups, before anyone looks at them and before their
    /// results expire.
    func watchGroups() async throws {
        while true {
            try await celery.clock.sleep(for: Self.groupSearchInterval)
            guard history.isWriter, celery.resultClient != nil else { continue }
            guard fleet.workers.contains(where: \.runsOtherSoftware) else { continue }
            if let seeds = try? await possibleGroupMembers() { _ = await discoverGroups(from: seeds) }
        }
    }

    /// The tasks from which to search those of the newest workflows that are not known to be chords.
    private func possibleGroupMembers() async throws -> [TaskRecord] {
        let newest = try await history.workflows(after: nil, limit: Self.maxWorkflowsSearchedForGroups).rows
        let ids = newest.filter { $0.kind != "chord" }.map(\.id)
        return try await history.possibleMembers(inWorkflows: ids).filter(ranOnCelery)
    }

    /// Whether a workflow that looks like a chain may be a chord. In Celery's events, a chord's last member and its
    /// body look like a chain, and only a stored result shows the difference.
    ///
    /// - Parameter seeds: Tasks of the workflow, and maybe of others, that `discoverGroups` has been given.
    func mayBeChord(_ row: WorkflowRow, seeds: [TaskRecord]) -> Bool {
        let own = seeds.filter { $0.workflowID == row.id }
        return row.kind == "chain" && own.contains(where: ranOnCelery) && !own.contains { groups.isKnownAlone($0.id) }
    }

    private func ranOnCelery(_ task: TaskRecord) -> Bool {
        task.worker.flatMap(fleet.worker)?.runsOtherSoftware == true
    }

    /// Searches in the background. A page waits only briefly, and is updated live when the search takes longer.
    ///
    /// - Returns: Whether the history has changed in that time.
    func discoverGroups(from seeds: [TaskRecord]) async -> Bool {
        guard !seeds.isEmpty, !dependencies.isDown(.redis) else { return false }
        let (results, continuation) = AsyncStream.makeStream(of: Bool.self)
        // The task is detached, so that the limits of the page's own requests do not apply.
        Task.detached {
            let hasChanged = try? await groups.search(from: seeds, in: history) { id in
                do {
                    return try await storedResult(id)
                } catch is MonitorError {
                    return nil
                }
            }
            if hasChanged == true { changes.announce(.tasks) }
            continuation.yield(hasChanged ?? false)
        }
        let timer = Task {
            try await Task.sleep(for: Self.groupSearchTimeout)
            continuation.yield(false)
        }
        defer { timer.cancel() }
        return await results.first { _ in true } ?? false
    }
}

extension WorkerStatus {
    /// Whether the worker is known not to be Chard's, so that its events name no groups.
    fileprivate var runsOtherSoftware: Bool { software != nil && !isChard }
}
