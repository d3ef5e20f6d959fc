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
    private struct Answer: Sendable {
        var task: TaskRecord?
        /// Seconds since 1970.
        var until: Double
    }

    private static let mostAnswers = 1000
    /// Seconds.
    private static let vainAge = 30.0
    /// The limits of one search, in messages and in time.
    private static let most = 5000
    private static let patience = Duration.seconds(2)

    private let reader: any BrokerClient
    private let broker: BrokerWatch
    private let redaction: Redaction
    private let answers = Mutex<[String: Answer]>([:])

    /// - Parameter reader: A connection without consumers.
    init(reader: any BrokerClient, broker: BrokerWatch, redaction: Redaction) {
        self.reader = reader
        self.broker = broker
        self.redaction = redaction
    }

    /// The task from its message. Nil if it is not found or the broker is unavailable.
    func find(_ id: String) async -> TaskRecord? {
        let now = WallClock.seconds
        if let known = answers.withLock({ $0[id] }), known.until > now { return known.task }
        let queues = broker.picture.queues.filter { $0.waitingForTime > 0 }.map(\.name)
        guard !queues.isEmpty else { return nil }
        let letter = try? await search(id, in: queues)
        let task = letter.map { TaskRecord(delayed: $0, id: id, redaction, now: now) }
        let eta = task?.eta.flatMap(Timestamp.init(iso:))?.secondsSince1970
        answers.withLock { answers in
            if answers.count >= Self.mostAnswers { answers = answers.filter { $0.value.until > now } }
            guard answers.count < Self.mostAnswers else { return }
            answers[id] = Answer(task: task, until: task == nil ? now + Self.vainAge : eta ?? now + Self.vainAge)
        }
        return task
    }

    private func search(_ id: String, in queues: [String]) async throws(BrokerError) -> DeadMessage? {
        guard let redis = broker.redis else {
            return try await reader.perform { (access) throws(BrokerError) in
                try Self.look(for: Array(id.utf8), in: queues, access)
            }
        }
        return try await redis.findDelayed(containing: id, in: queues, limit: Self.most, timeout: Self.patience) {
            let message = DeadMessage($0, $0.deliveries[0], queue: $1)
            return message.taskID == id ? message : nil
        }
    }

    private static func look(
        for id: [UInt8],
        in queues: [String],
        _ access: any QueueAccess
    ) throws(BrokerError) -> DeadMessage? {
        let end = MonotonicTime.now.advanced(by: patience)
        var seen = 0
        defer { access.returnDelayed() }
        for queue in queues {
            while seen < most, MonotonicTime.now < end, let batch = try access.take(from: queue) {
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
