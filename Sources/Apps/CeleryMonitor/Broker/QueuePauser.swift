import CeleryWorker
import ChardIO

/// Pauses and resumes a queue. Chard's workers read the stored pause, even if they start later. Celery workers get
/// control commands.
package struct QueuePauser: Sendable {
    private let celery: Celery
    private let paused: PausedQueues
    /// How long to wait for the replies of workers.
    private let timeout: Duration

    init(_ celery: Celery, _ paused: PausedQueues, patience timeout: Duration) {
        self.celery = celery
        self.paused = paused
        self.timeout = timeout
    }

    package init(_ celery: Celery) { self.init(celery, PausedQueues(celery), patience: .seconds(2)) }

    /// Pauses the queue that `pause` names.
    ///
    /// - Returns: The number of workers that were asked to stop consuming, and the names of those that did not reply.
    package func pause(_ pause: Pause) async throws -> (workers: Int, silent: [String]) {
        guard let queue = pause.queue else { return (0, []) }
        await paused.refresh()
        let existing = paused.all[queue]
        let consuming = try await QueueConsumers.of(queue, celery, patience: timeout)

        // Store the consumers first, so that they can be restored after a failure.
        if existing == nil || !consuming.isEmpty {
            let departed = (existing?.consumers ?? []).filter { old in !consuming.contains { $0.worker == old.worker } }
            let record = PausedQueue(
                queue: queue,
                since: existing?.since ?? WallClock.seconds,
                who: existing?.who ?? pause.who,
                consumers: departed + consuming,
                reason: pause.reason.isEmpty ? existing?.reason : pause.reason,
                until: pause.until?.secondsSince1970
            )
            try await paused.set(record)
        }

        try await replaceStoredPauses(of: queue, with: pause)
        let silent = try await cancelConsumers(of: queue, on: consuming.map(\.worker))
        return (consuming.count, silent)
    }

    /// Stores the new pause before it ends the earlier ones, so that no task starts in between.
    private func replaceStoredPauses(of queue: String, with pause: Pause) async throws {
        guard let control = paused.flow else { return }
        let earlier = try await control.pauses().filter { $0.isOf(queue: queue) }
        try await control.pause(pause)
        for old in earlier { try await control.resume(old.id) }
    }

    /// - Returns: The workers that did not reply.
    private func cancelConsumers(of queue: String, on workers: [String]) async throws -> [String] {
        guard !workers.isEmpty else { return [] }
        let replies = try await celery.control.cancelConsumer(queue, .init(to: workers, timeout: timeout))
        return Set(workers).subtracting(replies.map(\.node)).sorted()
    }

    /// Resumes a queue.
    ///
    /// - Returns: The number of restored consumers, and the names of those that did not reply. Nil if the queue is not
    ///   paused.
    package func resume(_ queue: String) async throws -> (workers: Int, silent: [String])? {
        await paused.refresh()
        let existing = paused.all[queue]
        if let control = paused.flow {
            for old in try await control.pauses() where old.isOf(queue: queue) { try await control.resume(old.id) }
        }
        guard let existing else { return nil }

        var restored: Set<String> = []
        // Workers may have declared the queue differently, so each declaration gets its own command.
        for (form, consumers) in Dictionary(grouping: existing.consumers, by: \.form) {
            let replies = try await celery.control.addConsumer(
                queue,
                exchange: form.exchange,
                exchangeType: form.exchangeType ?? "direct",
                routingKey: form.routingKey,
                .init(to: consumers.map(\.worker), timeout: timeout)
            )
            restored.formUnion(replies.filter { $0.value["error"] == nil }.map(\.node))
        }

        try await paused.remove(queue)
        return (restored.count, existing.consumers.map(\.worker).filter { !restored.contains($0) }.sorted())
    }
}
