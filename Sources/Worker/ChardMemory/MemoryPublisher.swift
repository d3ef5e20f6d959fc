import ChardAMQP
import ChardClient

/// Publishes to a `MemoryBroker`, and moves its parked messages.
struct MemoryPublisher: TaskPublisher, HoldingQueues {
    let link: MemoryLink

    func publish(_ messages: [AMQPMessage], timeout: Duration?) async throws(AMQPError) {
        try await link.broker { (broker, now) throws(AMQPError) in
            for message in messages { try broker.publish(message, now: now) }
        }
    }

    func publish(parts: Int, timeout: Duration?, _ part: (Int) throws -> [AMQPMessage]) async throws {
        for index in 0..<parts { try await publish(part(index), timeout: timeout) }
    }

    func publish(_ message: AMQPMessage, delay: Duration, isFine: Bool) async throws(AMQPError) {
        try await link.broker { (broker, now) throws(AMQPError) in try broker.publish(message, delay: delay, now: now) }
    }

    func announce(_ drafts: [TaskMessage.Draft], queues: [String]) {}

    func depth(of queue: String) async -> Int {
        await link.broker { broker, _ in broker.ready.count { $0.queue == queue } }
    }

    // MARK: Holding queues

    func put(_ messages: [(AMQPMessage, QueueSettings)]) async throws -> [(index: Int, error: AMQPError)] {
        try await link.broker { broker, now in
            for (message, queue) in messages {
                try broker.publish(message, now: now)
                let count = broker.rooms[queue.name, default: 0]
                if message.routingKey == ParkedMessage.room(count, of: queue.name) {
                    broker.rooms[queue.name] = count + 1
                }
            }
            return []
        }
    }

    func call(_ line: FlowLine, from room: Int, of queue: QueueSettings, token: String) async throws(AMQPError) -> Bool
    {
        try await link.broker { (broker, now) throws(AMQPError) in
            while let message = broker.take(from: ParkedMessage.room(room, of: queue.name)).map(ParkedMessage.init) {
                if message.belongs(to: line) {
                    try broker.publish(message.called(line, of: queue.name, token: token), now: now)
                    return true
                }
                try broker.publish(message.returned(to: queue.name), now: now)
            }
            return false
        }
    }

    func empty(_ room: Int, of queue: String) async throws(AMQPError) -> Int {
        try await link.broker { (broker, now) throws(AMQPError) in
            let entries = broker.purge(ParkedMessage.room(room, of: queue))
            for entry in entries { try broker.publish(ParkedMessage(entry).returned(to: queue), now: now) }
            return entries.count
        }
    }

    func discard(
        from source: String,
        of queue: String,
        only line: FlowLine?
    ) async throws(AMQPError) -> (count: Int, turns: [ParkedMessage.Turn]) {
        try await link.broker { (broker, now) throws(AMQPError) in
            var deleted: [ParkedMessage] = []
            for message in broker.purge(source).map(ParkedMessage.init) {
                if line.map(message.belongs) ?? true {
                    deleted.append(message)
                } else {
                    try broker.publish(message.returned(to: queue), now: now)
                }
            }
            return (deleted.count, deleted.compactMap(\.turn))
        }
    }

    func survey(_ queue: String) async -> (count: Int, filled: [Int]) {
        await link.broker { broker, _ in
            let count = broker.rooms[queue, default: 0]
            return (
                count,
                (0..<count).filter { room in broker.ready.contains { $0.queue == ParkedMessage.room(room, of: queue) } }
            )
        }
    }

    func isConsumed(_ queue: String) -> Bool { true }

    func close() {}
}

extension ParkedMessage {
    fileprivate init(_ entry: MemoryBroker.Entry) {
        self.init(properties: entry.message.properties, body: entry.message.body, isRedelivered: entry.isRedelivered)
    }
}
