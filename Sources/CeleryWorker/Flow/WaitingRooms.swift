import CeleryProtocol
import ChardAMQP
import Synchronization

/// Where messages wait that may not begin yet, for others and not for a time: queues of the broker, `chard.waiting.<queue>.<n>`, one
/// for each line as long as there are few. Whoever has a slot for the next of a line moves it to `chard.turn.<queue>`, which all
/// workers of the queue consume beside it, so that it need not stand behind the backlog a second time.
final class WaitingRooms: Sendable {
    /// The line in which a message waits, so that lines can share a room.
    private static let lineHeader = "x-chard-line"
    /// The slot that a message was given.
    static let turnHeader = "x-chard-turn"
    private static let perStep = 200

    private let celery: Celery
    private let moverBox = Mutex<AMQPPublisher?>(nil)
    /// Rooms that were there.
    private let known = Mutex<Set<String>>([])

    init(_ celery: Celery) { self.celery = celery }

    static func room(_ number: Int, of queue: String) -> String {
        QueueNames.fitting("chard.waiting.", "\(queue).\(number)")
    }
    static func turns(of queue: String) -> String { QueueNames.fitting("chard.turn.", queue) }

    /// As safe as the queue itself.
    static func arguments(_ queue: QueueSettings) -> [String: AMQPArgument] {
        queue.kind == .quorum || queue.replication == .mirrored ? ["x-queue-type": .string("quorum")] : [:]
    }

    func close() { moverBox.withLock { $0?.stop() } }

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

    /// Puts copies of messages into their rooms; returns when the broker has them.
    ///
    /// - Returns: Which of them it has not, and why.
    func put(_ all: [(FlowKeeper.Parking, room: Int)]) async throws -> [(index: Int, error: AMQPError)] {
        let messages = try all.map { parking, room in
            let headers = parking.headers.merging([Self.lineHeader: .string(parking.line.text), Self.turnHeader: .null])
            { $1 }
            var message = AMQPMessage(try parking.delivery.copy(adding: headers, mayExpire: false))
            message.routingKey = Self.room(room, of: parking.delivery.lane.queue.name)
            return message
        }
        for ((parking, _), message) in zip(all, messages) {
            let name = message.routingKey
            guard !known.withLock({ $0.contains(name) }) else { continue }
            let arguments = Self.arguments(parking.delivery.lane.queue)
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

    /// Gives the next of a line its turn.
    ///
    /// - Parameter token: Of its slot.
    /// - Returns: Whether there was one.
    func call(_ line: FlowLine, from room: Int, of queue: QueueSettings, token: String) async throws(AMQPError) -> Bool
    {
        let (source, turns, arguments) = (
            Self.room(room, of: queue.name), Self.turns(of: queue.name), Self.arguments(queue)
        )
        return try await mover.perform { (connection, channel) throws(AMQPError) in
            try connection.selectConfirms(channel: channel)
            var published: UInt64 = 0
            func publish(_ message: AMQPMessage) throws(AMQPError) -> Bool {
                defer { published += 1 }
                return try connection.publish([message], after: published, timeout: .seconds(10), channel: channel)
                    .isEmpty
            }
            while let batch = try connection.get(source, channel: channel)?.batch {
                let (message, owner) = Self.message(batch, to: queue.name, token: token)
                let isIts = owner == nil || owner == line.text
                var copy = message
                if isIts { copy.routingKey = turns }
                if try !publish(copy) {
                    // Another channel: confirms are counted on this one.
                    try connection.openChannel(channel + 1)
                    defer { connection.closeChannel(channel + 1) }
                    try connection.ensureQueue(copy.routingKey, arguments: arguments, channel: channel + 1)
                    guard try publish(copy) else {
                        throw AMQPError(
                            .unroutable,
                            attempt: "calling a waiting message",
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

    /// Sends what lies in a room back to its queue, in its order.
    ///
    /// - Returns: How many that were; there may be more, when it is as many as one step takes.
    func empty(_ room: Int, of queue: String) async throws(AMQPError) -> Int {
        let source = Self.room(room, of: queue)
        return try await mover.perform { (connection, channel) throws(AMQPError) in
            try connection.selectConfirms(channel: channel)
            var (messages, last): ([AMQPMessage], UInt64) = ([], 0)
            while messages.count < Self.perStep, let batch = try connection.get(source, channel: channel)?.batch {
                messages.append(Self.message(batch, to: queue, token: nil).0)
                last = batch.deliveries[0].deliveryTag
            }
            guard !messages.isEmpty else { return 0 }
            guard try connection.publish(messages, after: 0, timeout: .seconds(15), channel: channel).isEmpty else {
                throw AMQPError(
                    .unroutable,
                    attempt: "emptying \(source)",
                    reason: "queue \(queue) is missing; declare it again"
                )
            }
            connection.acknowledge(last, multiple: true, channel: channel)
            try connection.flushAcknowledgements()
            return messages.count
        }
    }

    /// How many rooms of a queue there are, and in which of them something lies.
    func survey(_ queue: String) async throws(AMQPError) -> (count: Int, filled: [Int]) {
        // Few workers ever move anything, and need no connection for it.
        let asker = connection()
        defer { asker.stop() }
        return try await asker.perform { (connection, channel) throws(AMQPError) in
            var (number, filled) = (0, [Int]())
            while number < FlowStore.mostRooms {
                do throws(AMQPError) {
                    let name = Self.room(number, of: queue)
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

    /// The message as it goes on, and the line in which it waited.
    private static func message(_ batch: AMQPDeliveryBatch, to queue: String, token: String?) -> (AMQPMessage, String?)
    {
        let delivery = batch.deliveries[0]
        var bytes = Array(batch.bytes[delivery.properties])
        var line: String?
        if var properties = try? BasicProperties(decoding: bytes) {
            line = properties.headers?.removeValue(forKey: lineHeader)?.stringValue
            properties.headers?[turnHeader] = token.map { .string($0) }
            if delivery.redelivered { properties.headers?[TaskMessage.againHeader] = true }
            properties = properties.forTheSameQueue
            bytes = (try? properties.encoded()) ?? bytes
        }
        let body = Array(batch.bytes[delivery.body])
        return (AMQPMessage(exchange: "", routingKey: queue, properties: bytes, body: body), line)
    }
}
