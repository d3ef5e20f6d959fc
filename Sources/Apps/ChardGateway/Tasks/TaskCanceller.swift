import CeleryWorker
import ChardPython
import ChardStores

/// Cancels a task in one environment. It also works while no worker is running.
struct TaskCanceller: Sendable {
    /// How long a cancel outlasts the task's record, because the message may still be queued then.
    private static let margin = Duration.seconds(30 * 86_400)
    /// How long to wait for the worker of a started task to reply.
    private static let replyTimeout = Duration.seconds(1)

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

        let hasStarted = Self.hasStarted(view)
        let isBeingTerminated = try await revoke(record.id, awaitsReply: hasStarted)
        // After `self.replace`, or the loss of its worker, no worker would store the final state of a started task.
        let isOrphaned = hasStarted && !isBeingTerminated

        try await withDeadline(timeout, "revoking a task", clock: celery.clock) {
            try await markRevoked(record, evenIfStarted: isOrphaned, in: store)
        }
    }

    /// Whether the task's state shows that a worker has started it. A task that waits for a retry has not started.
    private static func hasStarted(_ view: TaskView) -> Bool {
        guard let state = view.meta?.status else { return false }
        return state != .retry && state != .unreadable
    }

    /// Stores REVOKED in the result backend that has the task's state.
    private func markRevoked(_ record: TaskRecord, evenIfStarted: Bool, in store: RevocationStore) async throws {
        if let app = backend.states.reader(of: record.task) {
            let arguments: CeleryMap = [
                "task": .string(record.task),
                "task_id": .string(record.id),
                "even_if_started": .bool(evenIfStarted),
            ]
            _ = try await app.ask("mark_revoked", arguments)
        } else {
            try await store.markRevoked([record.id], evenIfStarted: evenIfStarted)
        }
    }

    /// Broadcasts Celery's `revoke` command.
    ///
    /// - Returns: Whether a worker has replied that it is terminating the task itself.
    private func revoke(_ id: String, awaitsReply: Bool) async throws -> Bool {
        let replyTimeout: Duration? = awaitsReply ? Self.replyTimeout : nil
        return try await withDeadline(timeout + (replyTimeout ?? .zero), "revoking a task", clock: celery.clock) {
            // The first matching reply decides, while the broadcast keeps collecting replies until its timeout.
            let (outcomes, continuation) = AsyncThrowingStream<Bool, any Error>.makeStream()
            Task {
                do {
                    let arguments: CeleryMap = ["task_id": .string(id), "terminate": true, "signal": "SIGTERM"]
                    let options = ControlClient.Options(timeout: replyTimeout)
                    try await celery.control.broadcast("revoke", arguments: arguments, options) { reply in
                        // A worker names the tasks that it terminates.
                        if let text = reply.value["ok"]?.stringValue, text.contains(id) { continuation.yield(true) }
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
