import ChardIO
import ChardRedis
import Synchronization

/// Writes and deletes the records of running tasks in the result backend, on the connection that stores the results.
///
/// While Redis is unavailable, full or silent, tasks start without a record. Only ``ConsumerLoop``'s thread uses it.
final class RecordWriter {
    /// How long a task waits for the reply to its record.
    private static let timeout = Duration.seconds(2)
    /// How long a deletion waits for another write that it can join.
    private static let deletionDelay = Duration.milliseconds(1)
    /// The token of deletions. Those of writes follow it, far above the tokens of results.
    private static let deletionToken: UInt64 = 1 << 62
    private static let operation = "recording the tasks that start"

    private let redis: any RedisLink
    private let store: RedisRunRecords
    private let holder: RunHolder
    private let acknowledgements: Acknowledgements
    private let troubles: FailureTracker
    private let fullServer: FullServer?
    /// The writes without a reply, by their tokens. An overdue one has no tasks any more.
    private var writes: [UInt64: (items: [Outbox.Item], deadline: MonotonicTime)] = [:]
    private var lastToken = RecordWriter.deletionToken
    private var lastAppend = MonotonicTime(nanoseconds: 0)

    /// Returns nil unless the records are in the result backend.
    init?(_ records: RunRecords, on redis: (any RedisLink)?, _ acknowledgements: Acknowledgements) {
        guard let redis, !records.isInBroker, let store = records.store as? RedisRunRecords else { return nil }
        self.redis = redis
        self.store = store
        self.acknowledgements = acknowledgements
        holder = records.holder
        troubles = records.celery.troubles
        fullServer = records.celery.results?.client.fullServer
    }

    /// Adds the waiting records and deletions to the connection's output. The caller flushes it.
    func append(at now: MonotonicTime) {
        guard acknowledgements.hasRecordWork else { return }
        lastAppend = now
        let ended = exchange(&acknowledgements.endedRecords, with: [])
        if !ended.isEmpty {
            redis.append(store.deleteCommand(ended, of: holder).bytes, replies: 1, token: Self.deletionToken)
        }

        let items = acknowledgements.takeUnrecorded()
        guard !items.isEmpty else { return }
        guard isAvailable else { return acknowledgements.recorded(items, .done) }
        let starts = items.compactMap { item in item.record.map { (record: $0, isValid: item.isChannelChecked) } }
        lastToken += 1
        writes[lastToken] = (items, now.advanced(by: Self.timeout))
        redis.append(store.startCommand(starts, of: holder).bytes, replies: 1, token: lastToken)
    }

    /// Sends what no batch of results has taken along, and starts overdue tasks. Returns when to call it again.
    func turn(at now: MonotonicTime) -> MonotonicTime {
        var next = MonotonicTime.distantFuture
        if acknowledgements.hasRecordWork {
            let due = acknowledgements.unrecorded.isEmpty ? lastAppend.advanced(by: Self.deletionDelay) : now
            if due <= now {
                append(at: now)
                redis.flush()
            } else {
                next = due
            }
        }

        for (token, write) in writes where !write.items.isEmpty {
            guard write.deadline <= now || isDown else {
                next = min(next, write.deadline)
                continue
            }
            writes[token]?.items = []
            acknowledgements.recorded(write.items, .done)
        }
        return next
    }

    /// Returns false if the reply is not to one of this writer's requests.
    func handle(_ reply: RedisBatchReply) -> Bool {
        guard let write = writes.removeValue(forKey: reply.token) else { return reply.token == Self.deletionToken }
        if let error = reply.firstError, fullServer?.noteRejection(error) != true {
            troubles.note(Self.operation, RedisError.server(error), isBypassed: true)
        }
        acknowledgements.recorded(write.items, reply.nullCount > 0 ? .contested : .done)
        return true
    }

    private var isDown: Bool { if case .down = redis.state { true } else { false } }
    private var isAvailable: Bool { !isDown && !writes.values.contains(where: \.items.isEmpty) }
}
