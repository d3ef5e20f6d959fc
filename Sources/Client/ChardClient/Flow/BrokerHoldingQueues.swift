import CeleryProtocol
import ChardIO
import Synchronization

/// The holding queues `chard.waiting.<queue>.<n>`, one for each line up to a maximum, and the turn queue `chard.turn.<queue>`.
///
/// A worker with a free slot fetches a line's next message itself. All workers of a queue consume its turn queue, whose
/// messages are due and skip the backlog.
package final class BrokerHoldingQueues: Sendable {
    private let celery: Celery
    private let moverBox = Mutex<(any BrokerClient)?>(nil)
    /// The holding queues that are known to exist.
    private let declaredNames = Mutex<Set<String>>([])

    /// When each holding queue was last seen to exist, for fetches.
    private let seen = Mutex<[String: MonotonicTime]>([:])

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
        let failures = await celery.publisher.failures(
            of: messages,
            timeout: celery.configuration.broker.publishTimeout
        )
        // The queues may have been deleted.
        declaredNames.withLock { for failure in failures { $0.remove(messages[failure.index].routingKey) } }
        return failures
    }

    /// A fetch from a missing queue would close the worker's channel, and requeue the tasks that are running.
    package func prepareFetch(from name: String, like queue: QueueSettings) async throws(BrokerError) {
        let now = celery.clock.now
        guard celery.broker.capabilities.contains(.declaredQueues) else { return }
        let isKnown = seen.withLock { seen in
            guard let time = seen[name], now < time.advanced(by: .seconds(2)) else { return false }
            if now < time.advanced(by: .seconds(1)) { return true }
            // One fetch checks again. The others would wait for each other's round trips.
            seen[name] = time.advanced(by: .milliseconds(500))
            return false
        }
        guard !isKnown else { return }
        let model = celery.consumerTimeouts.applied(to: queue)
        try await celery.publisher.perform(timeout: .seconds(3)) { (queues) throws(BrokerError) in
            try queues.declare(name, like: model)
        }
        seen.withLock { $0[name] = now }
    }

    /// The number of messages in a holding queue, or nil if it does not exist.
    package func count(_ holdingQueue: Int, of queue: String) async throws(BrokerError) -> Int? {
        try await celery.publisher.status(
            of: ParkedMessage.holdingQueue(holdingQueue, of: queue),
            timeout: .seconds(5)
        )?.messages
    }

    /// Moves some messages back to their queue, in order, and returns how many.
    package func empty(_ holdingQueue: Int, of queue: String) async throws(BrokerError) -> Int {
        try await step(ParkedMessage.holdingQueue(holdingQueue, of: queue), to: queue) { _ in false }.taken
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
                let step = try await step(source, to: queue) { line.map($0.belongs) ?? true }
                count += step.deleted
                turns += step.turns
                if step.taken == 0 { break }
            }
        } catch  where error.kind == .notFound {
            // A queue that does not exist has nothing to delete.
        }
        return (count, turns)
    }

    /// Takes some messages, and moves those that are not deleted back to their queue.
    private func step(
        _ source: String,
        to queue: String,
        deleting isDeleted: @escaping @Sendable (ParkedMessage) -> Bool
    ) async throws(BrokerError) -> (taken: Int, deleted: Int, turns: [ParkedMessage.Turn]) {
        // A channel holds back what exceeds 32 commands for a quorum queue, and drops those acknowledgements when it closes.
        let perStep = celery.broker.capabilities.contains(.quorumQueues) ? 30 : 200
        return try await mover.perform { (queues) throws(BrokerError) in
            var kept = [(message: ParkedMessage, tag: UInt64)]()
            var turns = [ParkedMessage.Turn]()
            var tags = [UInt64]()
            for batch in try queues.take(perStep, from: source) {
                let message = ParkedMessage(batch)
                let tag = batch.deliveries[0].deliveryTag
                if !isDeleted(message) {
                    kept.append((message, tag))
                } else if let turn = message.turn {
                    turns.append(turn)
                }
                tags.append(tag)
            }

            let failures = try queues.publish(kept.map { $0.message.returned(to: queue) }, timeout: .seconds(15))
            if let failure = failures.values.first {
                try queues.acknowledge(kept.indices.filter { failures[$0] == nil }.map { kept[$0].tag })
                try Self.renewNearLimit(failures.keys.sorted().map { kept[$0] }, in: source, queues)
                throw failure
            }
            try queues.acknowledge(tags)
            return (tags.count, tags.count - kept.count, turns)
        }
    }

    /// Replaces messages that could not be moved with copies, before their queue drops them for returning too often.
    private static func renewNearLimit(
        _ taken: [(message: ParkedMessage, tag: UInt64)],
        in source: String,
        _ queues: any QueueAccess
    ) throws(BrokerError) {
        let due = taken.filter(\.message.isNearDeliveryLimit)
        let failures = try queues.publish(due.map { $0.message.renewed(in: source) }, timeout: .seconds(15))
        try queues.acknowledge(due.indices.filter { failures[$0] == nil }.map { due[$0].tag })
    }

    /// The holding queues of a queue that may have messages, and then its turn queue.
    package func sources(of queue: String) async throws -> [String] {
        let numbers: [Int]
        if celery.holdStore != nil {
            numbers = try await survey(queue).filled
        } else {
            let index = BrokerLineIndex(celery)
            var cursor = 0
            try await index.refresh()
            numbers = index.lines(of: queue, from: &cursor, count: .max).map(\.holdingQueue)
        }
        return numbers.map { ParkedMessage.holdingQueue($0, of: queue) } + [ParkedMessage.turns(of: queue)]
    }

    /// Moves some messages back to their queue, to its front if the broker can. Returns how many.
    package func restore(from source: String, to queue: String) async throws(BrokerError) -> Int {
        do throws(BrokerError) {
            let restored = try await mover.perform { (queues) throws(BrokerError) in
                try (queues as? any QueueRestoring)?.restore(from: source, to: queue)
            }
            if let restored { return restored }
            return try await step(source, to: queue) { _ in false }.taken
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
                    if try queues.status(of: ParkedMessage.holdingQueue(number, of: queue)).messages > 0 {
                        filled.append(number)
                    }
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
