import CeleryProtocol
import ChardBroker
import ChardCrypto
import ChardDeadLetters
import ChardIO
import ChardMonitorModel
import ChardRedisBroker
import OrderedCollections
import Synchronization

/// Finds delayed tasks in the broker's delay queues.
///
/// A search fetches and requeues messages, which counts against a quorum queue's delivery limit. So a hit is cached
/// until the task is due, and a miss for a short time.
final class DelayedTasks: Sendable {
    /// The result of one search. `task` is nil if the message was not found.
    private struct CacheEntry: Sendable {
        var task: TaskRecord?
        /// When the entry expires, in seconds since 1970.
        var until: Double
    }

    private static let maxCacheEntries = 1000
    /// The seconds for which a search without a result is cached.
    private static let missLifetime = 30.0
    /// The limits of one search, in messages and in time.
    private static let maxMessages = 5000
    private static let searchTimeout = Duration.seconds(2)

    private let reader: any BrokerClient
    private let broker: BrokerWatch
    private let redaction: Redaction
    private let cache = Mutex<[String: CacheEntry]>([:])

    /// - Parameter reader: A connection without consumers.
    init(reader: any BrokerClient, broker: BrokerWatch, redaction: Redaction) {
        self.reader = reader
        self.broker = broker
        self.redaction = redaction
    }

    /// The task from its message. Nil if it is not found or the broker is unavailable.
    func find(_ id: String) async -> TaskRecord? {
        let now = WallClock.seconds
        if let cached = cache.withLock({ $0[id] }), cached.until > now { return cached.task }

        let queues = broker.picture.queues.filter { $0.waitingForTime > 0 }.map(\.name)
        guard !queues.isEmpty else { return nil }
        let letter = try? await search(id, in: queues)
        let task = letter.map { TaskRecord(delayed: $0, id: id, redaction, now: now) }

        let eta = task?.eta.flatMap(Timestamp.init(iso:))?.secondsSince1970
        cache.withLock { cache in
            if cache.count >= Self.maxCacheEntries { cache = cache.filter { $0.value.until > now } }
            guard cache.count < Self.maxCacheEntries else { return }
            cache[id] = CacheEntry(task: task, until: eta ?? (now + Self.missLifetime))
        }
        return task
    }

    private func search(_ id: String, in queues: [String]) async throws(BrokerError) -> DeadMessage? {
        guard let redis = broker.redis else {
            return try await reader.perform { (access) throws(BrokerError) in
                try Self.scan(for: Array(id.utf8), in: queues, access)
            }
        }
        return try await redis.findDelayed(
            containing: id,
            in: queues,
            limit: Self.maxMessages,
            timeout: Self.searchTimeout
        ) { batch, queue in
            let message = DeadMessage(batch, batch.deliveries[0], queue: queue)
            return message.taskID == id ? message : nil
        }
    }

    /// Fetches messages from RabbitMQ until one has the ID in its properties, and then requeues them all.
    private static func scan(
        for id: [UInt8],
        in queues: [String],
        _ access: any QueueAccess
    ) throws(BrokerError) -> DeadMessage? {
        let deadline = MonotonicTime.now.advanced(by: searchTimeout)
        var seen = 0
        defer { access.returnDelayed() }
        for queue in queues {
            while seen < maxMessages, MonotonicTime.now < deadline, let batch = try access.take(from: queue) {
                seen += 1
                guard let delivery = batch.deliveries.first, batch.bytes[delivery.properties].contains(id) else {
                    continue
                }
                return DeadMessage(batch, delivery, queue: queue)
            }
        }
        return nil
    }
}

extension TaskRecord {
    fileprivate init(delayed message: DeadMessage, id: String, _ redaction: Redaction, now: Double) {
        self.init(id: id, timestamp: now)
        let headers = DeadHeaders(message.properties?.headers ?? [:])
        name = message.task
        eta = headers.text("eta")
        expires = headers.text("expires")
        rootID = headers.text("root_id")
        parentID = headers.text("parent_id")
        groupID = headers.text("group")
        args = redaction.arguments(repr: headers.text("argsrepr").map(Ciphertext.revealed), of: name)
        kwargs = redaction.text(headers.text("kwargsrepr").map(Ciphertext.revealed))
        retries = message.retries
    }
}
