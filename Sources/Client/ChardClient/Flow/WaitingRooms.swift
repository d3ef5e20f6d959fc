import CeleryProtocol
import ChardAMQP
import Synchronization

/// Where messages wait that may not begin yet, for others and not for a time: queues of the broker, `chard.waiting.<queue>.<n>`, one
/// for each line as long as there are few. Whoever has a slot for the next of a line moves it to `chard.turn.<queue>`, which all
/// workers of the queue consume beside it, so that it need not stand behind the backlog a second time.
package final class WaitingRooms: HoldingQueues {
    private static let perStep = 200

    private let celery: Celery
    private let moverBox = Mutex<AMQPPublisher?>(nil)
    /// Rooms that were there.
    private let known = Mutex<Set<String>>([])

    init(_ celery: Celery) { self.celery = celery }

    /// As safe as the queue itself.
    package static func arguments(_ queue: QueueSettings) -> [String: AMQPArgument] {
        if queue.kind == .quorum || queue.replication == .mirrored { return ["x-queue-type": .string("quorum")] }
        return queue.maxPriority.map { ["x-max-priority": .integer(Int32(clamping: $0))] } ?? [:]
    }

    package func close() { moverBox.withLock { $0?.stop() } }

    /// Moving waits for the broker's answers, and results and retries must not wait for that.
    private var mover: AMQPPublisher {
        moverBox.withLock { box in
            if let box { return box }
            let new = connection()
            box = new
            return new
        }
    }

    private func connection() -> AMQPPublisher {
        let options = celery.configuration.amqpOptions(name: "chard waiting rooms")
        return AMQPPublisher(urls: celery.configuration.broker.urls, options: options, logger: celery.logger)
    }

    package func put(_ all: [(AMQPMessage, QueueSettings)]) async throws -> [(index: Int, error: AMQPError)] {
        let messages = all.map(\.0)
        for (message, queue) in all {
            let name = message.routingKey
            guard !known.withLock({ $0.contains(name) }) else { continue }
            let arguments = Self.arguments(queue)
            try await celery.publisher.perform { (connection, channel) throws(AMQPError) in
                _ = try connection.ensureQueue(name, arguments: arguments, channel: channel)
            }
            known.withLock { _ = $0.insert(name) }
        }
        let failures = await celery.publisher.failures(
            of: messages,
            timeout: celery.configuration.broker.publishTimeout
        )
        // Somebody may have deleted them.
        known.withLock { for failure in failures { $0.remove(messages[failure.index].routingKey) } }
        return failures
    }

    package func call(
        _ line: FlowLine,
        from room: Int,
        of queue: QueueSettings,
        token: String
    ) async throws(AMQPError) -> Bool {
        let (source, arguments) = (ParkedMessage.room(room, of: queue.name), Self.arguments(queue))
        return try await mover.perform { (connection, channel) throws(AMQPError) in
            try connection.selectConfirms(channel: channel)
            var published: UInt64 = 0
            func publish(_ message: AMQPMessage) throws(AMQPError) -> Bool {
                defer { published += 1 }
                return try connection.publish([message], after: published, timeout: .seconds(10), channel: channel)
                    .isEmpty
            }
            while let batch = try connection.get(source, channel: channel)?.batch {
                let message = ParkedMessage(batch)
                let isIts = message.belongs(to: line)
                let copy = isIts ? message.called(line, of: queue.name, token: token) : message.returned(to: queue.name)
                if try !publish(copy) {
                    // Another channel: confirms are counted on this one.
                    try connection.openChannel(channel + 1)
                    defer { connection.closeChannel(channel + 1) }
                    try connection.ensureQueue(copy.routingKey, arguments: arguments, channel: channel + 1)
                    guard try publish(copy) else {
                        throw AMQPError(
                            .unroutable,
                            attempt: "requeuing a parked task",
                            reason: "queue \(copy.routingKey) is missing"
                        )
                    }
                }
                connection.acknowledge(batch.deliveries[0].deliveryTag, multiple: false, channel: channel)
                try connection.flushAcknowledgements()
                if isIts { return true }
            }
            return false
        }
    }

    package func empty(_ room: Int, of queue: String) async throws(AMQPError) -> Int {
        try await step(ParkedMessage.room(room, of: queue), to: queue) { _ in false }.taken
    }

    package func discard(
        from source: String,
        of queue: String,
        only line: FlowLine?
    ) async throws(AMQPError) -> (count: Int, turns: [ParkedMessage.Turn]) {
        var (count, turns) = (0, [ParkedMessage.Turn]())
        do throws(AMQPError) {
            // Only the messages of a turn queue have slots, and have to be read.
            if line == nil, source != ParkedMessage.turns(of: queue) {
                count = try await mover.perform { (connection, channel) throws(AMQPError) in
                    try connection.purgeQueue(source, channel: channel)
                }
                return (count, [])
            }
            while true {
                let step = try await step(source, to: queue) { line.map($0.belongs) ?? true }
                count += step.deleted
                turns += step.turns
                if step.taken < Self.perStep { break }
            }
        } catch  where error.code == .channelClosed(404) {}
        return (count, turns)
    }

    /// Takes some messages, and moves those that are not deleted back to their queue.
    private func step(
        _ source: String,
        to queue: String,
        deleting isDeleted: @escaping @Sendable (ParkedMessage) -> Bool
    ) async throws(AMQPError) -> (taken: Int, deleted: Int, turns: [ParkedMessage.Turn]) {
        try await mover.perform { (connection, channel) throws(AMQPError) in
            try connection.selectConfirms(channel: channel)
            var (kept, turns) = ([AMQPMessage](), [ParkedMessage.Turn]())
            var (taken, last): (Int, UInt64) = (0, 0)
            while taken < Self.perStep, let batch = try connection.get(source, channel: channel)?.batch {
                let message = ParkedMessage(batch)
                if !isDeleted(message) {
                    kept.append(message.returned(to: queue))
                } else if let turn = message.turn {
                    turns.append(turn)
                }
                (taken, last) = (taken + 1, batch.deliveries[0].deliveryTag)
            }
            guard taken > 0 else { return (0, 0, []) }
            if !kept.isEmpty, try !connection.publish(kept, after: 0, timeout: .seconds(15), channel: channel).isEmpty {
                throw AMQPError(
                    .unroutable,
                    attempt: "emptying \(source)",
                    reason: "queue \(queue) is missing; declare it again"
                )
            }
            connection.acknowledge(last, multiple: true, channel: channel)
            try connection.flushAcknowledgements()
            return (taken, taken - kept.count, turns)
        }
    }

    package func isConsumed(_ queue: String) async throws(AMQPError) -> Bool {
        do throws(AMQPError) {
            return try await mover.perform { (connection, channel) throws(AMQPError) in
                try connection.declareQueue(ParkedMessage.turns(of: queue), passive: true, channel: channel).consumers
                    > 0
            }
        } catch  where error.code == .channelClosed(404) {
            return false
        }
    }

    /// How many rooms of a queue there are, and in which of them something lies.
    package func survey(_ queue: String) async throws(AMQPError) -> (count: Int, filled: [Int]) {
        // Few workers ever move anything, and need no connection for it.
        let asker = connection()
        defer { asker.stop() }
        return try await asker.perform { (connection, channel) throws(AMQPError) in
            var (number, filled) = (0, [Int]())
            while number < HoldLimits.rooms {
                do throws(AMQPError) {
                    let name = ParkedMessage.room(number, of: queue)
                    if try connection.declareQueue(name, passive: true, channel: channel).messages > 0 {
                        filled.append(number)
                    }
                } catch  where error.code == .channelClosed(404) {
                    try connection.openChannel(channel)
                    break
                }
                number += 1
            }
            return (number, filled)
        }
    }
}

extension ParkedMessage {
    fileprivate init(_ batch: AMQPDeliveryBatch) {
        let delivery = batch.deliveries[0]
        self.init(
            properties: Array(batch.bytes[delivery.properties]),
            body: Array(batch.bytes[delivery.body]),
            isRedelivered: delivery.redelivered
        )
    }
}
