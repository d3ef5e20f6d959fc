import CeleryWorker
import ChardIO

/// Pauses and resumes a queue. Chard's workers read the stored pause, even if they start later. Celery workers get
/// control commands.
package struct QueuePauser: Sendable {
    private let celery: Celery
    private let paused: PausedQueues
    private let patience: Duration

    init(_ celery: Celery, _ paused: PausedQueues, patience: Duration) {
        self.celery = celery
        self.paused = paused
        self.patience = patience
    }

    package init(_ celery: Celery) { self.init(celery, PausedQueues(celery), patience: .seconds(2)) }

    /// - Returns: Its consumers, and those that did not reply.
    package func pause(_ pause: Pause) async throws -> (workers: Int, silent: [String]) {
        guard let queue = pause.queue else { return (0, []) }
        await paused.refresh()
        let known = paused.all[queue]
        let consuming = try await QueueConsumers.of(queue, celery, patience: patience)
        // Store the consumers first, so that they can be restored after a failure.
        let earlier = (known?.consumers ?? []).filter { old in !consuming.contains { $0.worker == old.worker } }
        if known == nil || !consuming.isEmpty {
            try await paused.set(
                PausedQueue(
                    queue: queue,
                    since: known?.since ?? WallClock.seconds,
                    who: known?.who ?? pause.who,
                    consumers: earlier + consuming,
                    reason: pause.reason.isEmpty ? known?.reason : pause.reason,
                    until: pause.until?.secondsSince1970
                )
            )
        }
        if let control = paused.flow {
            let before = try await control.pauses().filter { $0.isOf(queue: queue) }
            try await control.pause(pause)
            for old in before { try await control.resume(old.id) }
        }
        guard !consuming.isEmpty else { return (0, []) }
        let answers = try await celery.control.cancelConsumer(
            queue,
            .init(to: consuming.map(\.worker), timeout: patience)
        )
        return (consuming.count, Set(consuming.map(\.worker)).subtracting(answers.map(\.node)).sorted())
    }

    /// - Returns: The number of restored consumers, and those that did not reply. Nil if it is not paused.
    package func resume(_ queue: String) async throws -> (workers: Int, silent: [String])? {
        await paused.refresh()
        let known = paused.all[queue]
        if let control = paused.flow {
            for old in try await control.pauses() where old.isOf(queue: queue) { try await control.resume(old.id) }
        }
        guard let known else { return nil }
        var answered: Set<String> = []
        // Workers may have declared the queue differently, so each declaration gets its own command.
        for (form, consumers) in Dictionary(grouping: known.consumers, by: \.form) {
            let answers = try await celery.control.addConsumer(
                queue,
                exchange: form.exchange,
                exchangeType: form.exchangeType ?? "direct",
                routingKey: form.routingKey,
                .init(to: consumers.map(\.worker), timeout: patience)
            )
            answered.formUnion(answers.filter { $0.value["error"] == nil }.map(\.node))
        }
        try await paused.remove(queue)
        return (answered.count, known.consumers.map(\.worker).filter { !answered.contains($0) }.sorted())
    }
}
