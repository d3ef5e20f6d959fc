import CeleryProtocol
import ChardRedis
import Logging
import Synchronization

/// Counts the starts of messages that were delivered before, to dead-letter one that keeps crashing its worker.
struct StartCounter: WorkerComponent {
    /// How long a requeue waits for the subtraction of its start, and the delay between the attempts.
    private static let uncountTimeout = Duration.seconds(2)
    private static let uncountRetryDelay = Duration.milliseconds(100)

    let context: WorkerContext

    /// Whether the result backend and the broker are one Redis server. The broker then cannot count in the store's
    /// place, and a message that has arrived shows that an outage is ending.
    var isStoreTheBroker: Bool {
        guard let endpoint = configuration.resultBackend.url?.endpoint else { return false }
        return configuration.broker.urls.allSatisfy { $0.redis?.endpoint == endpoint }
    }

    /// Performs a request, but throws at once during an outage of the store alone, because tasks must not wait for its
    /// end.
    func unlessStoreIsDown<Value: Sendable>(_ request: @Sendable () async throws -> Value) async throws -> Value {
        if isStoreTheBroker { return try await request() }
        return try await RedisClient.failingDuringOutage { try await request() }
    }

    /// Counts a start of a redelivered message in a ``StartQueue``, and returns its number.
    func countAtBroker(_ run: TaskRun) async -> Int {
        // Counting needs a message, and an extra run is better than a broker that is never drained.
        guard !celery.brokerAlarm.isActive else { return 1 }
        let queue = StartQueue(run.identity)
        do throws(BrokerError) {
            let starts = try await declare(queue.name)
            let credit = try await declare(queue.credit)
            run.state.withLock { $0.rare.startQueue = queue }
            try await add(to: queue.name)
            // The queue holds neither this start nor the first delivery, which counts unless it has a credit.
            let startsBefore = credit > 0 ? starts : starts + 1
            return startsBefore + 1
        } catch {
            // An extra run is better than a lost task.
            logger.warning("counting the starts of \(run.message.label): \(error); starting it anyway")
            return 1
        }
    }

    /// Records that an attempt has sent its retry, so that a copy of its message does not send another.
    func markRetried(_ run: TaskRun) async {
        guard let results = celery.resultStore else { return }
        do {
            try await unlessStoreIsDown { try await results.markRetried(run.identity) }
        } catch {
            celery.troubles.note("recording that a task was retried", error, isBypassed: true)
        }
    }

    /// Subtracts the start of a message that is requeued without a crash, so that it does not count against
    /// `max_deliveries`.
    func uncount(_ run: TaskRun) async {
        guard run.delivery.hold == nil, run.delivery.lane.queue.broadcast == nil else { return }
        let wasUncounted = run.state.withLock { exchange(&$0.isUncounted, with: true) }
        guard !wasUncounted else { return }

        do {
            try await withTimeout(Self.uncountTimeout, "waiting for the count of starts", clock: clock) {
                guard let results = celery.resultStore, run.state.withLock(\.rare.startQueue) == nil else {
                    return try await uncountAtBroker(run)
                }
                let start = run.state.withLock(\.rare.startToken)
                while (try? await results.uncountStart(start, of: run.identity)) == nil {
                    try await clock.sleep(for: Self.uncountRetryDelay)
                }
            }
        } catch {
            logger.warning("this start of \(run.message.label) counts against max_deliveries: \(error)")
        }
    }

    /// Deletes the count when the message is acknowledged, so that an identical message, such as a requeued dead
    /// letter, starts from zero. A count that cannot be deleted expires.
    func forgetAfterAcknowledgement(_ run: TaskRun) {
        let identity = run.identity
        let queue = run.state.withLock(\.rare.startQueue)
        run.afterAcknowledgement { isConfirmed in
            guard isConfirmed else { return }
            guard let queue else {
                try? await celery.resultStore?.forgetStarts(of: identity)
                return
            }
            try? await celery.publisher.perform { (queues) throws(BrokerError) in
                for name in [queue.name, queue.credit] { try queues.delete(name) }
            }
        }
    }

    private func uncountAtBroker(_ run: TaskRun) async throws(BrokerError) {
        guard let queue = run.state.withLock(\.rare.startQueue) else {
            let credit = StartQueue(run.identity).credit
            if try await declare(credit) == 0 { try await add(to: credit) }
            return
        }
        // A queue cannot drop a single message, so it is emptied and filled with one less.
        let starts = try await celery.publisher.perform { (queues) throws(BrokerError) in
            try queues.purge(queue.name)
        }
        for _ in 0..<max(0, starts - 1) { try await add(to: queue.name) }
    }

    /// Declares a queue, and returns how many messages it has.
    private func declare(_ name: String) async throws(BrokerError) -> Int {
        try await celery.publisher.perform { (queues) throws(BrokerError) in
            try queues.declare(name, expiringAfter: StartQueue.expiry).messages
        }
    }

    private func add(to name: String) async throws(BrokerError) {
        var message = BrokerMessage(exchange: "", routingKey: name, properties: [], body: [])
        message.waitsForRoom = false
        try await celery.publisher.publish([message])
    }
}
