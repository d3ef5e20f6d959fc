import CeleryProtocol
import ChardRedis
import Logging
import Synchronization

/// Counts a task's starts without Redis, as a queue with one message for each start.
///
/// The broker's own count (`x-delivery-count`) also grows when a message merely waited at a worker that ended.
struct StartQueue: Sendable {
    let name: String
    /// It expires a day after the last start.
    static let expiry = Duration.seconds(86_400)

    init(_ message: MessageIdentity) { name = QueueNames.fitting("chard.starts.", message.digestText) }

    /// Has a message if the first delivery, which is never counted, did not end in a crash.
    var credit: String { name + ".credit" }
}

/// Counts the starts of messages that were delivered before, to dead-letter one that keeps crashing its worker.
struct StartCounter: WorkerComponent {
    let context: WorkerContext

    /// If so, the broker cannot count in its place, and a message that has arrived shows that an outage is ending.
    var isStoreTheBroker: Bool {
        guard let endpoint = configuration.resultBackend.url?.endpoint else { return false }
        return configuration.broker.urls.allSatisfy { $0.redis?.endpoint == endpoint }
    }

    /// Throws at once during an outage that does not stop the broker, because tasks must not wait for its end.
    func unlessStoreIsDown<Value: Sendable>(_ request: @Sendable () async throws -> Value) async throws -> Value {
        if isStoreTheBroker { return try await request() }
        return try await RedisClient.failingDuringOutage { try await request() }
    }

    /// The number of this start of a redelivered message.
    func countAtBroker(_ run: TaskRun) async -> Int {
        let queue = StartQueue(run.identity)
        do throws(BrokerError) {
            let starts = try await declare(queue.name)
            let credit = try await declare(queue.credit)
            run.state.withLock { $0.rare.startQueue = queue }
            try await add(to: queue.name)
            // The first delivery is not counted.
            return starts + 2 - min(credit, 1)
        } catch {
            // An extra run is better than a lost task.
            logger.warning("counting the starts of \(run.message.label): \(error); starting it anyway")
            return 1
        }
    }

    /// Notes that an attempt has sent its successor, so that a copy of it does not send another.
    func markRetried(_ run: TaskRun) async {
        guard let results = celery.resultStore else { return }
        do {
            try await unlessStoreIsDown { try await results.markRetried(run.identity) }
        } catch {
            celery.troubles.note("recording that a task was retried", error, isBypassed: true)
        }
    }

    /// The message goes back without a crash, which does not count against `max_deliveries`.
    func uncount(_ run: TaskRun) async {
        guard run.delivery.hold == nil, run.delivery.lane.queue.broadcast == nil,
            !run.state.withLock({ exchange(&$0.isUncounted, with: true) })
        else { return }
        do {
            try await withTimeout(.seconds(2), "waiting for the count of starts", clock: clock) {
                guard let results = celery.resultStore, run.state.withLock(\.rare.startQueue) == nil else {
                    return try await uncountAtBroker(run)
                }
                let start = run.state.withLock(\.rare.startToken)
                while (try? await results.uncountStart(start, of: run.identity)) == nil {
                    try await clock.sleep(for: .milliseconds(100))
                }
            }
        } catch {
            logger.warning("this start of \(run.message.label) counts against max_deliveries: \(error)")
        }
    }

    /// An identical message, such as a dead letter that is requeued, starts from zero. What cannot be deleted now expires.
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
        let starts = try await celery.publisher.perform { (queues) throws(BrokerError) in
            try queues.purge(queue.name)
        }
        for _ in 0..<max(0, starts - 1) { try await add(to: queue.name) }
    }

    /// Returns how many messages the queue has.
    private func declare(_ name: String) async throws(BrokerError) -> Int {
        try await celery.publisher.perform { (queues) throws(BrokerError) in
            try queues.declare(name, expiringAfter: StartQueue.expiry).messages
        }
    }

    private func add(to name: String) async throws(BrokerError) {
        try await celery.publisher.publish([BrokerMessage(exchange: "", routingKey: name, properties: [], body: [])])
    }
}
