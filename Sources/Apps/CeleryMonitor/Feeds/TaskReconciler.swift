import CeleryWorker
import ChardAlerts
import ChardHistory
import ChardMonitorModel

/// Corrects tasks whose end no event has reported, from the result backend.
///
/// Events are missed while the monitor is down. None is sent for `Ignore`, or for a revoked task before its ETA.
struct TaskReconciler: Sendable {
    /// One round checks this many tasks of each state. The next round continues with older ones.
    private static let batchSize = 100

    let monitor: Monitor

    func run() async throws {
        var cursors: [String: History.SweepCursor] = [:]
        while true {
            try await monitor.celery.clock.sleep(for: .seconds(3))
            let hasBackend = monitor.celery.configuration.resultBackend.url != nil
            guard hasBackend, monitor.history.isWriter, monitor.fleet.isListening else { continue }

            for state in ["STARTED", "RECEIVED", "RETRY", "PENDING"] {
                do {
                    try await checkNextBatch(in: state, cursor: &cursors[state])
                } catch {
                    monitor.logger.debug("cannot check unfinished tasks: \(error)")
                }
            }
        }
    }

    private func checkNextBatch(in state: String, cursor: inout History.SweepCursor?) async throws {
        // Tasks that raised `Ignore` pile up, and must not delay the outcomes of new ones.
        if state == "STARTED", cursor != nil {
            let cutoff = monitor.now - History.grace
            let newest = try await monitor.history.sweep(state, after: .before(cutoff), limit: Self.batchSize)
            try await check(newest.tasks.filter { $0.timestamp < cutoff })
        }

        let page = try await monitor.history.sweep(state, after: cursor, limit: Self.batchSize)
        cursor = page.next
        try await check(page.tasks.filter { monitor.now - $0.timestamp > History.grace })
    }

    /// Gives an unfinished task the outcome of its stored result.
    ///
    /// - Returns: Whether the history has changed.
    func settle(_ task: TaskRecord, with meta: ResultMeta?) async throws -> Bool {
        guard let meta, meta.status.isReady, !task.isEnded else { return false }
        let now = monitor.now
        let redaction = monitor.redaction(for: meta)
        var stored = TaskRecord(stored: meta, id: task.id, redaction, now: now)
        if redaction.lacksSecrets(of: task) { stored.withholdOutput() }

        let accepted = try await monitor.history.settle(task, as: stored, now: now) { [fleet = monitor.fleet] in
            fleet.worker($0)?.appVersion
        }
        guard let accepted else { return false }
        monitor.fleet.count(accepted.counts)
        monitor.changes.announce(.tasks)
        return true
    }

    private func check(_ tasks: [TaskRecord]) async throws {
        for task in tasks where !monitor.dependencies.isDown(.redis) {
            _ = try await settle(task, with: try? await monitor.storedResult(task.id))
        }
    }
}
