import CeleryProtocol
import ChardIO
import ChardRedis
import Logging

/// Requeuing the messages that Celery's workers have held for longer than the visibility timeout, as they do themselves.
extension RedisSessionConnection {
    /// A message in `unacked` whose visibility timeout has passed.
    private struct OverdueMessage {
        let tag: [UInt8]
        let json: [UInt8]
        /// The queues that its exchange routes it to. Its record does not say which of them it came from.
        let queues: [String]
        /// The first of those queues that this session consumes.
        let consumedQueue: String
    }

    private static let restoreInterval = Duration.seconds(10)
    /// The delay of the next search after one that has requeued messages, since more may be overdue.
    private static let restoreRepeatDelay = Duration.milliseconds(500)
    /// A search stops after this time, because the lease must be renewed in time.
    private static let maxRestoreTime = Duration.milliseconds(200)
    private static let restoreAttempt = "restoring the messages of Celery's workers"

    /// Requeues one page of overdue messages, and schedules the next search.
    ///
    /// It takes only those of this worker's queues, because another app in the same database may have a longer timeout.
    func restoreOverdueMessages(_ now: MonotonicTime) throws(BrokerError) {
        upkeep.nextRestore = now.advanced(by: Self.restoreInterval)
        guard keepsDeliveries else { return }
        let link = try settledPublisher().link
        let timeoutSeconds = Int(broker.keys.settings.visibilityTimeout.components.seconds)
        guard try mayHaveOverdueMessages(at: now, timeoutSeconds: timeoutSeconds, on: link) else { return }

        // The reply has the rank of the next page, and then pairs of a delivery tag and its record.
        let call = ScriptCall(broker.scripts.listOverdue, timeoutSeconds, upkeep.restoreRank)
        let reply = try link.call(call, Self.restoreAttempt).array ?? []
        var router = RedisRouter(link)
        var count = 0
        for index in stride(from: 1, to: reply.count - 1, by: 2) {
            guard let message = try ownMessage(tag: reply[index], record: reply[index + 1], router: &router) else {
                continue
            }
            count += try restore(message, on: link)
            if MonotonicTime.now.nanoseconds(since: now) > Self.maxRestoreTime.nanoseconds { break }
        }

        guard count > 0 else {
            upkeep.restoreRank = reply.first?.integer ?? 0
            return
        }
        upkeep.restoreRank = 0
        upkeep.nextRestore = now.advanced(by: Self.restoreRepeatDelay)
        logger.warning("requeued \(count.counted("message")) that Celery's workers held for over \(timeoutSeconds) s")
    }

    /// One command shows whether the script is needed, once Redis's clock is known.
    private func mayHaveOverdueMessages(
        at now: MonotonicTime,
        timeoutSeconds: Int,
        on link: RedisBrokerLink
    ) throws(BrokerError) -> Bool {
        guard upkeep.knowsServerTime else { return true }
        let oldest = upkeep.serverTime(at: now) / 1000 - timeoutSeconds
        let count = RedisCommand("ZCOUNT", broker.keys.unackedIndex, "-inf", oldest)
        return try link.call(count, Self.restoreAttempt).integer != 0
    }

    /// Decodes a record. Returns nil if it is malformed, or if this session consumes none of the message's queues.
    private func ownMessage(
        tag: RedisValue,
        record: RedisValue,
        router: inout RedisRouter
    ) throws(BrokerError) -> OverdueMessage? {
        guard let tag = tag.bytes, let record = KombuMessage.parts(ofRecord: record.bytes ?? []) else { return nil }
        let route = try router.route(exchange: record.exchange, key: record.routingKey)
        guard case .queues(let queues) = route, let consumed = queues.first(where: consumes) else { return nil }
        return OverdueMessage(tag: tag, json: record.message, queues: queues, consumedQueue: consumed)
    }

    private func consumes(_ queue: String) -> Bool { consumers.contains { $0.queue == queue } }

    /// Returns the number of messages that Redis has requeued.
    private func restore(_ message: OverdueMessage, on link: RedisBrokerLink) throws(BrokerError) -> Int {
        var decoded: [UInt8] = []
        let priority = reader.append(message.json, from: message.consumedQueue, to: &decoded).priority
        let step = broker.step(of: priority, in: message.consumedQueue)

        var call = ScriptCall(broker.scripts.restoreOverdue, message.tag, message.json)
        for queue in message.queues { call.add(broker.keys.list(queue, step: step)) }
        return try link.call(call, Self.restoreAttempt).integer ?? 0
    }
}
