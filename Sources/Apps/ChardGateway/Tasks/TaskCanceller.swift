import CeleryWorker
import ChardPython
import ChardStores

/// Cancels a task in one environment. It also works while no worker is running.
struct TaskCanceller: Sendable {
    /// How long a cancel outlasts the task's record, because the message may still be queued then.
    private static let margin = Duration.seconds(30 * 86_400)

    let backend: TaskBackend
    let timeout: Duration
    private var celery: Celery { backend.celery }

    /// Keeps the task from starting, terminates it if it is running, and stores REVOKED unless a worker will.
    ///
    /// - Parameter remaining: The remaining lifetime of the task's record.
    func cancel(_ view: TaskView, remaining: Duration) async throws {
        if let outage = backend.outage { throw outage }
        let record = view.record
        let worker = celery.configuration.worker
        let store = RevocationStore(
            backend.results,
            limit: worker.revokesMax,
            lifetime: worker.revokeExpires.secondsValue
        )
        try await withDeadline(timeout, "revoking a task", clock: celery.clock) {
            try await SendAttempt.cancelAll(of: record.id, for: remaining + Self.margin, in: backend.results)
            try await store.save(ids: [record.id], now: celery.clock.seconds)
        }

        let hasStarted = view.meta.map { $0.status != .retry && $0.status != .unreadable } ?? false
        let isBeingTerminated = try await revoke(record.id, awaitsReply: hasStarted)
        // After `self.replace`, or the loss of its worker, no worker would store the final state of a started task.
        let isOrphaned = hasStarted && !isBeingTerminated

        try await withDeadline(timeout, "revoking a task", clock: celery.clock) {
            if let app = backend.states.reader(of: record.task) {
                let task: CeleryMap = [
                    "task": .string(record.task), "task_id": .string(record.id), "even_if_started": .bool(isOrphaned),
                ]
                _ = try await app.ask("mark_revoked", task)
            } else {
                try await store.markRevoked([record.id], evenIfStarted: isOrphaned)
            }
        }
    }

    /// Broadcasts Celery's `revoke` command.
    ///
    /// - Returns: Whether a worker has replied that it is terminating the task itself.
    private func revoke(_ id: String, awaitsReply: Bool) async throws -> Bool {
        let replyTimeout: Duration? = awaitsReply ? .seconds(1) : nil
        return try await withDeadline(timeout + (replyTimeout ?? .zero), "revoking a task", clock: celery.clock) {
            // The first matching reply decides, while the broadcast keeps collecting replies until its timeout.
            let (outcomes, continuation) = AsyncThrowingStream<Bool, any Error>.makeStream()
            Task {
                do {
                    let arguments: CeleryMap = ["task_id": .string(id), "terminate": true, "signal": "SIGTERM"]
                    let options = ControlClient.Options(timeout: replyTimeout)
                    try await celery.control.broadcast("revoke", arguments: arguments, options) { reply in
                        if reply.value["ok"]?.stringValue?.contains(id) == true { continuation.yield(true) }
                    }
                    continuation.yield(false)
                } catch {
                    continuation.finish(throwing: error)
                }
            }
            return try await outcomes.first { _ in true } ?? false
        }
    }
}
