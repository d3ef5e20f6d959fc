import ChardClient
import Synchronization

/// Operations on the memory broker's queues. It holds the messages that they have taken until these are acknowledged or
/// requeued.
final class MemoryQueueAccess: QueueAccess, QueueReader {
    private let servers: MemoryServers
    private let taken = Mutex(TakenMessages())

    private struct TakenMessages {
        var lastTag: UInt64 = 0
        /// The unacknowledged messages, by their delivery tags.
        var entries: [UInt64: MemoryQueues.Entry] = [:]
    }

    init(_ servers: MemoryServers) { self.servers = servers }

    var brokerVersion: String { "" }

    func perform<Value: Sendable>(
        timeout: Duration,
        _ body: @escaping @Sendable (any QueueAccess) throws(BrokerError) -> Value
    ) throws(BrokerError) -> Value { try body(self) }

    func close() { requeueTaken() }

    /// Requeues every message that was taken and not acknowledged.
    func requeueTaken() {
        let entries = taken.withLock { exchange(&$0.entries, with: [:]) }
        servers.broker { queues in
            for entry in entries.values { queues.requeue(entry) }
        }
    }

    func declare(_ queue: QueueSettings) { servers.broker { $0.routing.declare(queue) } }
    func declare(_ name: String, like queue: QueueSettings?) { servers.broker { $0.routing.declare(name) } }
    func declare(_ exchange: Exchange) { servers.broker { $0.routing.declare(exchange) } }

    /// Declares the queue without its expiry, because queues in memory never expire.
    func declare(_ name: String, expiringAfter: Duration) throws(BrokerError) -> QueueStatus {
        declare(name, like: nil)
        return try status(of: name)
    }

    func status(of queue: String) throws(BrokerError) -> QueueStatus {
        try withExistingQueue(queue) { queues in
            QueueStatus(
                messages: queues.ready.count { $0.queue == queue },
                consumers: queues.routing.consumers(of: queue)
            )
        }
    }

    func purge(_ queue: String) throws(BrokerError) -> Int {
        try withExistingQueue(queue) { queues in queues.purge(queue).count }
    }

    func delete(_ queue: String) { servers.broker { $0.delete(queue) } }
    func delayedCount() -> Int { servers.broker { $0.delayed.count } }
    func purgeDelayed(of queue: QueueSettings) -> Int { servers.broker { $0.purgeDelayed(queue.name) } }
    func ping() {}
    func checkPermission(toBind queue: String, to exchange: String) {}

    func take(from queue: String) throws(BrokerError) -> DeliveryBatch? {
        do {
            guard let entry = try withExistingQueue(queue, { queues in queues.take(from: queue) }) else { return nil }
            return taken.withLock { taken in
                taken.lastTag += 1
                taken.entries[taken.lastTag] = entry
                return .single(entry.message, redelivered: entry.isRedelivered, channel: 0, tag: taken.lastTag)
            }
        } catch {
            requeueTaken()
            throw error
        }
    }

    func publish(_ messages: [BrokerMessage], timeout: Duration) throws(BrokerError) -> [Int: BrokerError] {
        var failures: [Int: BrokerError] = [:]
        for (index, message) in messages.enumerated() {
            do {
                let now = servers.clock.wallTime
                try servers.broker { (queues) throws(BrokerError) in try queues.publish(message, now: now) }
            } catch {
                guard error.kind == .unroutable || error.kind == .rejected else { throw error }
                failures[index] = error
            }
        }
        return failures
    }

    func acknowledge(_ tags: [UInt64]) {
        taken.withLock { taken in
            for tag in tags { taken.entries[tag] = nil }
        }
    }

    /// Runs `body` on the queues, and throws if this queue does not exist.
    private func withExistingQueue<Value: Sendable>(
        _ queue: String,
        _ body: (inout MemoryQueues) -> Value
    ) throws(BrokerError) -> Value {
        try servers.broker { (queues) throws(BrokerError) in
            try queues.routing.require(queue)
            return body(&queues)
        }
    }
}
