import CeleryProtocol
import ChardIO
import Synchronization

/// Records lines in the broker, where there is no Redis for it. Only rate limits have lines then, so there are few.
///
/// The queue `chard.lines` has a message `QUEUE LINE` for each, separated by a tab. A line is never closed, and the number
/// of its holding queue is a digest of its name.
package final class BrokerLineIndex: LineStore {
    /// One line of one queue.
    private struct Entry: Hashable {
        var queue: String
        var line: FlowLine

        /// Encoded AMQP properties that say only that a message is persistent.
        private static let persistentProperties: [UInt8] = [0x10, 0, 2]

        init(queue: String, line: FlowLine) {
            self.queue = queue
            self.line = line
        }

        /// Returns nil if the message is malformed.
        init?(_ batch: DeliveryBatch) {
            let text = String(decoding: batch.bytes[batch.deliveries[0].body], as: UTF8.self)
            let parts = text.split(separator: "\t", maxSplits: 1).map(String.init)
            guard parts.count == 2, let line = FlowLine(parts[1]) else { return nil }
            self.init(queue: parts[0], line: line)
        }

        var message: BrokerMessage {
            let body = Array("\(queue)\t\(line.text)".utf8)
            var message = BrokerMessage(
                exchange: "",
                routingKey: name,
                properties: Self.persistentProperties,
                body: body
            )
            message.cause = .task
            return message
        }
    }

    package static let name = "chard.lines"
    private static let maxEntries = 10_000
    private static let publishTimeout = Duration.seconds(10)

    private let celery: Celery
    /// All entries that were ever read, and how many the index had at the last reading.
    private let cache = Mutex<(entries: Set<Entry>, count: Int)>(([], 0))

    package init(_ celery: Celery) { self.celery = celery }

    /// Whether the index exists. This asks on a connection of its own, which it closes again.
    package func exists() async throws -> Bool {
        let client = celery.broker.silentClient(name: "chard lines")
        defer { client.stop() }
        return try await client.status(of: Self.name) != nil
    }

    /// Reads the index if it has changed. Returns whether it exists.
    ///
    /// - Parameter creating: Whether to declare it. RabbitMQ logs an error for each look at a missing queue.
    @discardableResult
    package func refresh(creating: Bool = false) async throws -> Bool {
        if creating { try await add([]) }
        guard let count = try await celery.publisher.status(of: Self.name)?.messages else { return false }
        // Another worker may be reading it, and then holds some of its messages. So it is never read as shorter.
        guard count > 0, count != cache.withLock(\.count) else { return true }
        // Taking a message from a quorum queue without a leader closes the connection, so it is not the publisher's.
        let client = celery.broker.silentClient(name: "chard lines")
        defer { client.stop() }
        let entries = try await client.perform { (queues) throws(BrokerError) in try Self.readAndRenew(with: queues) }
        cache.withLock { cache in
            cache.entries.formUnion(entries)
            cache.count = entries.count
        }
        return true
    }

    /// Reads the entries, and replaces their messages with copies, because a quorum queue would drop those that return
    /// too often.
    private static func readAndRenew(with queues: any QueueAccess) throws(BrokerError) -> Set<Entry> {
        let taken = try queues.take(maxEntries, from: name)
        let entries = Set(taken.compactMap { Entry($0) })
        try publish(Array(entries), with: queues)
        try queues.acknowledge(taken.map { $0.deliveries[0].deliveryTag })
        return entries
    }

    private func add(_ entries: [Entry]) async throws {
        try await celery.publisher.perform { (queues) throws(BrokerError) in
            try queues.declare(Self.name, like: nil)
            try Self.publish(entries, with: queues)
        }
    }

    private static func publish(_ entries: [Entry], with queues: any QueueAccess) throws(BrokerError) {
        let failures = try queues.publish(entries.map(\.message), timeout: publishTimeout)
        if let failure = failures.values.first { throw failure }
    }

    /// A 40-bit digest of the line, above the numbers that Redis assigns.
    private static func holdingQueue(of line: FlowLine) -> Int {
        var hash = FNV1a()
        hash.add(line.text.utf8.span)
        return Int(hash.value >> 24) + HoldLimits.holdingQueues
    }

    package func holdingQueue(of line: FlowLine, in queue: String) async throws -> Int {
        let entry = Entry(queue: queue, line: line)
        if !cache.withLock({ $0.entries.contains(entry) }) {
            try await add([entry])
            cache.withLock { _ = $0.entries.insert(entry) }
        }
        return Self.holdingQueue(of: line)
    }

    package func holdingQueueIfFree(of line: FlowLine, in queue: String, usesReserve: Bool) async throws -> Int? {
        try await holdingQueue(of: line, in: queue)
    }

    package func parked(in holdingQueue: Int, _ line: FlowLine, of queue: String, isHeld: Bool) {}
    package func left(_ holdingQueue: Int, _ line: FlowLine, of queue: String) -> Bool { false }

    package func allLines() async throws -> [FlowControl.Line] {
        try await refresh()
        return cache.withLock(\.entries).compactMap { entry in
            guard case .rate(let task, let isDue) = entry.line else { return nil }
            let name = ParkedMessage.holdingQueue(Self.holdingQueue(of: entry.line), of: entry.queue)
            return .rate(of: task, isDue: isDue, queue: entry.queue, holdingQueue: name)
        }
    }

    /// The queues that had lines at the last `refresh`.
    package func queuesWithParkedTasks() -> [String] { cache.withLock { Set($0.entries.map(\.queue)) }.sorted() }

    /// All of a queue's lines at the last `refresh`, as one page.
    package func lines(of queue: String, from cursor: inout Int, count: Int) -> [(line: FlowLine, holdingQueue: Int)] {
        cursor = 0
        let lines = cache.withLock(\.entries).filter { $0.queue == queue }.map(\.line).sorted { $0.text < $1.text }
        return lines.map { ($0, Self.holdingQueue(of: $0)) }
    }
}
