import CeleryProtocol
import ChardIO
import Synchronization

/// The holding queues `chard.waiting.<queue>.<n>`, one for each line up to a maximum, and the turn queue `chard.turn.<queue>`.
///
/// A worker with a free slot fetches a line's next message itself. All workers of a queue consume its turn queue, whose
/// messages are due and skip the backlog.
package final class BrokerHoldingQueues: Sendable {
    /// A message that was taken from a holding queue, and is not acknowledged yet.
    private struct Taken {
        let message: ParkedMessage
        let tag: UInt64
    }

    /// The result of taking one batch of messages from a holding queue.
    private struct DrainedBatch {
        var takenCount = 0
        var deletedCount = 0
        /// The slots that were reserved for the deleted messages.
        var turns: [ParkedMessage.Turn] = []
    }

    /// A holding queue that was declared this recently is not declared again before a fetch.
    private static let freshTime = Duration.seconds(1)
    /// After this time, every fetch declares the queue again. Until then, only some do.
    private static let staleTime = Duration.seconds(2)
    /// How much longer the other fetches trust the last declaration, while one repeats it.
    private static let redeclarationGrace = Duration.milliseconds(500)
    private static let declarationTimeout = Duration.seconds(3)
    private static let statusTimeout = Duration.seconds(5)
    private static let publishTimeout = Duration.seconds(15)
    private static let batchSize = 200
    /// A channel holds back what exceeds 32 commands for a quorum queue, and drops those acknowledgements when it closes.
    private static let quorumBatchSize = 30

    private let celery: Celery
    private let moverBox = Mutex<(any BrokerClient)?>(nil)
    /// The holding queues that are known to exist, for publishing.
    private let declaredNames = Mutex<Set<String>>([])
    /// When each holding queue was last declared, for fetches.
    private let declarationTimes = Mutex<[String: MonotonicTime]>([:])

    package init(_ celery: Celery) { self.celery = celery }

    package func close() { moverBox.withLock { $0?.stop() } }

    /// A separate connection, so that results and retries do not wait behind moves.
    private var mover: any BrokerClient {
        moverBox.withLock { box in
            if let box { return box }
            let new = connection()
            box = new
            return new
        }
    }

    /// A new connection, which the caller must stop. Few workers ever move anything, so they keep none open.
    package func connection() -> any BrokerClient {
        celery.broker.client(name: "chard waiting rooms", logger: celery.logger)
    }

    /// Publishes copies of messages to the holding queues that their routing keys name, and returns those that failed.
    package func put(_ parked: [(BrokerMessage, QueueSettings)]) async throws(BrokerError) -> PublishConfirms.Failures {
        let messages = parked.map { message, _ in message }
        for (message, queue) in parked {
            let name = message.routingKey
            guard !declaredNames.withLock({ $0.contains(name) }) else { continue }
            let model = celery.consumerTimeouts.applied(to: queue)
            try await celery.publisher.perform { (queues) throws(BrokerError) in try queues.declare(name, like: model) }
            declaredNames.withLock { _ = $0.insert(name) }
        }
        let timeout = celery.configuration.broker.publishTimeout
        let failures = await celery.publisher.failures(of: messages, timeout: timeout)
        // The queues may have been deleted.
        declaredNames.withLock { for failure in failures { $0.remove(messages[failure.index].routingKey) } }
        return failures
    }

    /// A fetch from a missing queue would close the worker's channel, and requeue the tasks that are running.
    package func prepareFetch(from name: String, like queue: QueueSettings) async throws(BrokerError) {
        let now = celery.clock.now
        guard celery.broker.capabilities.contains(.declaredQueues) else { return }
        guard claimDeclaration(of: name, at: now) else { return }
        let model = celery.consumerTimeouts.applied(to: queue)
        try await celery.publisher.perform(timeout: Self.declarationTimeout) { (queues) throws(BrokerError) in
            try queues.declare(name, like: model)
        }
        declarationTimes.withLock { $0[name] = now }
    }

    /// Returns whether the caller must declare the queue before its fetch.
    private func claimDeclaration(of name: String, at now: MonotonicTime) -> Bool {
        declarationTimes.withLock { times in
            guard let time = times[name], now < time.advanced(by: Self.staleTime) else { return true }
            if now < time.advanced(by: Self.freshTime) { return false }
            // One fetch declares it again. The others would wait for each other's round trips.
            times[name] = time.advanced(by: Self.redeclarationGrace)
            return true
        }
    }

    /// The number of messages in a holding queue, or nil if it does not exist.
    package func count(_ holdingQueue: Int, of queue: String) async throws(BrokerError) -> Int? {
        let name = ParkedMessage.holdingQueue(holdingQueue, of: queue)
        return try await celery.publisher.status(of: name, timeout: Self.statusTimeout)?.messages
    }

    /// Moves some messages back to their queue, in order, and returns how many.
    package func empty(_ holdingQueue: Int, of queue: String) async throws(BrokerError) -> Int {
        let source = ParkedMessage.holdingQueue(holdingQueue, of: queue)
        return try await drainBatch(from: source, to: queue).takenCount
    }

    /// Deletes the messages of a holding queue or a turn queue.
    ///
    /// - Parameter line: Deletes only the messages of this line, and moves the others back to `queue`.
    /// - Returns: The number of deleted messages, and the slots that were reserved for them.
    package func discard(
        from source: String,
        of queue: String,
        only line: FlowLine?
    ) async throws(BrokerError) -> (count: Int, turns: [ParkedMessage.Turn]) {
        var count = 0
        var turns = [ParkedMessage.Turn]()
        do throws(BrokerError) {
            // Only the messages of a turn queue have slots, and have to be read.
            if line == nil, source != ParkedMessage.turns(of: queue) {
                return (try await mover.purge(source) ?? 0, [])
            }
            while true {
                let batch = try await drainBatch(from: source, to: queue) { message in
                    line.map(message.belongs) ?? true
                }
                count += batch.deletedCount
                turns += batch.turns
                if batch.takenCount == 0 { break }
            }
        } catch  where error.kind == .notFound {
            // A queue that does not exist has nothing to delete.
        }
        return (count, turns)
    }

    /// Takes some messages, and moves those that are not deleted back to their queue.
    private func drainBatch(
        from source: String,
        to queue: String,
        on client: (any BrokerClient)? = nil,
        deleting isDeleted: @escaping @Sendable (ParkedMessage) -> Bool = { _ in false }
    ) async throws(BrokerError) -> DrainedBatch {
        let size = celery.broker.capabilities.contains(.quorumQueues) ? Self.quorumBatchSize : Self.batchSize
        return try await (client ?? mover).perform { (queues) throws(BrokerError) in
            let taken = try queues.take(size, from: source).map { batch in
                Taken(message: ParkedMessage(batch), tag: batch.deliveries[0].deliveryTag)
            }

            var result = DrainedBatch(takenCount: taken.count)
            var kept: [Taken] = []
            for item in taken {
                if isDeleted(item.message) {
                    result.deletedCount += 1
                    if let turn = item.message.turn { result.turns.append(turn) }
                } else {
                    kept.append(item)
                }
            }

            try Self.publishCopies(of: kept, from: source, to: queue, with: queues)
            try queues.acknowledge(taken.map(\.tag))
            return result
        }
    }

    /// Publishes messages to their queue. If some fail, it acknowledges the others and throws.
    private static func publishCopies(
        of taken: [Taken],
        from source: String,
        to queue: String,
        with queues: any QueueAccess
    ) throws(BrokerError) {
        let failures = try queues.publish(taken.map { $0.message.returned(to: queue) }, timeout: publishTimeout)
        guard let failure = failures.values.first else { return }
        try queues.acknowledge(tags(of: taken, except: failures))
        try renewNearLimit(failures.keys.sorted().map { taken[$0] }, in: source, with: queues)
        throw failure
    }

    /// Replaces messages that could not be moved with copies, before their queue drops them for returning too often.
    private static func renewNearLimit(
        _ taken: [Taken],
        in source: String,
        with queues: any QueueAccess
    ) throws(BrokerError) {
        let due = taken.filter(\.message.isNearDeliveryLimit)
        let failures = try queues.publish(due.map { $0.message.renewed(in: source) }, timeout: publishTimeout)
        try queues.acknowledge(tags(of: due, except: failures))
    }

    private static func tags(of taken: [Taken], except failures: [Int: BrokerError]) -> [UInt64] {
        taken.indices.filter { failures[$0] == nil }.map { taken[$0].tag }
    }

    /// The holding queues of a queue that may have messages, and then its turn queue.
    package func sources(of queue: String) async throws -> [String] {
        var numbers: [Int] = []
        if celery.holdStore != nil { numbers = try await survey(queue).filled }
        // Workers of earlier releases have no store in the broker, and use the index instead.
        if celery.holdStore == nil || celery.configuration.isStoreInBroker {
            let index = BrokerLineIndex(celery)
            var cursor = 0
            try await index.refresh()
            numbers += index.lines(of: queue, from: &cursor, count: .max).map(\.holdingQueue)
        }
        return numbers.map { ParkedMessage.holdingQueue($0, of: queue) } + [ParkedMessage.turns(of: queue)]
    }

    /// Moves some messages back to their queue, to its front if the broker can. Returns how many.
    ///
    /// - Parameter client: The caller's `connection()`, if it empties several queues at once.
    package func restore(
        from source: String,
        to queue: String,
        on client: (any BrokerClient)? = nil
    ) async throws(BrokerError) -> Int {
        do throws(BrokerError) {
            let restored = try await (client ?? mover).perform { (queues) throws(BrokerError) in
                try (queues as? any QueueRestoring)?.restore(from: source, to: queue)
            }
            if let restored { return restored }
            return try await drainBatch(from: source, to: queue, on: client).takenCount
        } catch  where error.kind == .notFound {
            return 0
        }
    }

    /// How many holding queues a queue has, and which of them have messages.
    ///
    /// - Parameter shared: The caller's `connection()`, if it surveys several queues.
    package func survey(
        _ queue: String,
        on shared: (any BrokerClient)? = nil
    ) async throws(BrokerError) -> (count: Int, filled: [Int]) {
        let client = shared ?? connection()
        defer { if shared == nil { client.stop() } }
        return try await client.perform { (queues) throws(BrokerError) in
            var filled: [Int] = []
            for number in 0..<HoldLimits.holdingQueues {
                do throws(BrokerError) {
                    let status = try queues.status(of: ParkedMessage.holdingQueue(number, of: queue))
                    if status.messages > 0 { filled.append(number) }
                } catch  where error.kind == .notFound {
                    return (number, filled)
                }
            }
            return (HoldLimits.holdingQueues, filled)
        }
    }
}

extension ParkedMessage {
    fileprivate init(_ batch: DeliveryBatch) {
        let delivery = batch.deliveries[0]
        self.init(
            properties: Array(batch.bytes[delivery.properties]),
            body: Array(batch.bytes[delivery.body]),
            isRedelivered: delivery.redelivered,
            cause: delivery.moveCause
        )
    }
}
