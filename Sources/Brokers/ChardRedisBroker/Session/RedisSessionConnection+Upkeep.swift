import CeleryProtocol
import ChardIO
import ChardRedis
import Logging

/// What a session does every two seconds: it renews its lease, and returns the messages of workers that have died.
extension RedisSessionConnection {
    /// The schedule and the state of that work. It starts again with each pair of sockets.
    struct Upkeep {
        /// The times of the quiet phase, in milliseconds. See `quietTime(at:)`.
        private static let quietCycle = 100
        private static let quietLength = 25
        /// This many calls of `WATCH` between two readings mean that one of Celery's workers is starting over and over.
        private static let contendedWatchCount = 100

        var next: MonotonicTime
        /// An idle session renews with one command. It needs the script only to read Redis's clock, and to end leases.
        var nextFullRenewal = MonotonicTime.now
        /// How often the upkeep has run.
        var count = 0
        /// When to search for messages that Celery's workers have held for too long.
        var nextRestore = MonotonicTime.now.advanced(by: .seconds(1))
        /// Where the search for overdue messages continues.
        var restoreRank = 0
        /// The time of the last renewal, in milliseconds by Redis's clock.
        var renewed = 0
        /// The time since which all renewals were on time, by the same clock.
        var steadySince = 0
        /// Redis's clock minus the monotonic one, in milliseconds.
        var clockOffset = 0
        var maxReplicas = 0
        /// The calls of `WATCH` that the server had counted at the last reading.
        var watchCount: Int?
        /// Whether the session leaves `unacked` alone during the quiet phase.
        var yieldsToCelery = false

        init(_ broker: RedisBroker) { next = .now.advanced(by: broker.renewal) }

        /// After an outage, the others get 10 s to reconnect and renew their leases. It is asked for the next renewal,
        /// which comes two seconds later.
        var mayEndLeases: Bool { renewed - steadySince >= 7500 }

        /// By Redis's clock, in milliseconds.
        func serverTime(at now: MonotonicTime) -> Int { Int(now.nanoseconds / 1_000_000) + clockOffset }

        mutating func requestFullRenewal() {
            next = .now
            nextFullRenewal = .now
        }

        /// Celery's workers return messages under `WATCH unacked`, and start again after each write to that hash. While
        /// one does so, all of Chard's workers leave it alone for the same 25 of every 100 ms. Returns the end of that time.
        func quietTime(at now: MonotonicTime) -> MonotonicTime? {
            guard yieldsToCelery else { return nil }
            let phase = serverTime(at: now) % Self.quietCycle
            return phase < Self.quietLength ? now.advanced(by: .milliseconds(Self.quietLength - phase)) : nil
        }

        mutating func noteStatistics(_ text: String) {
            let key = "cmdstat_watch:calls="
            let count = text.firstRange(of: key).flatMap { Int(text[$0.upperBound...].prefix(while: \.isNumber)) } ?? 0
            yieldsToCelery = count - (watchCount ?? count) >= Self.contendedWatchCount
            watchCount = count
        }
    }

    func appendUpkeep(_ now: MonotonicTime, to link: RedisBrokerLink) {
        upkeep.next = now.advanced(by: broker.renewal)
        upkeep.count += 1

        let isBusy = consumers.reduce(0) { $0 + $1.finishedCount } >= 20
        let isIdle = !isBusy && copies.isEmpty && now < upkeep.nextFullRenewal
        if !isIdle || upkeep.count.isMultiple(of: 3) { listener?.ping() }
        guard hasLease else { return append(RedisCommand("PING"), .ignored, to: link) }
        if isIdle { appendIdleRenewal(now, to: link) } else { append(renewal(), .renewal, to: link) }

        guard keepsDeliveries else { return }
        if isBusy {
            append(RedisCommand("INFO", "commandstats"), .statistics, to: link)
        } else {
            upkeep.watchCount = nil
            upkeep.yieldsToCelery = false
        }
        if case .sentinel? = url.redis?.endpoint { append(RedisCommand("ROLE"), .role, to: link) }
    }

    /// Some hosts bill each command, including those in scripts.
    private func appendIdleRenewal(_ now: MonotonicTime, to link: RedisBrokerLink) {
        let time = upkeep.serverTime(at: now)
        let end = time + Int(broker.keys.settings.lease / .milliseconds(1))
        append(RedisCommand("ZADD", broker.keys.leases, "XX", "CH", end, lease.id), .extended(from: time), to: link)
        for consumer in consumers where consumer.finishedCount > 0 {
            let count = exchange(&consumer.finishedCount, with: 0)
            append(RedisCommand("HINCRBY", broker.keys.finished, consumer.queue, count), .ignored, to: link)
        }

        let isEven = upkeep.count.isMultiple(of: 2)
        // Other sessions leave most of the search for expired leases to those that consume tasks.
        let searchesForExpiredLeases = keepsDeliveries ? !isEven : upkeep.count.isMultiple(of: 5)
        if searchesForExpiredLeases, upkeep.mayEndLeases {
            append(RedisCommand("ZCOUNT", broker.keys.leases, "-inf", time), .expiredLeases, to: link)
        }
        // The first idle consumer of a queue may have died or stalled without passing its turn on.
        appendListCheck(for: consumers.filter { isEven || !isWokenWhenDue($0) }, to: link)
    }

    func noteRenewal(at time: Int) {
        let late = min(5000, Int(broker.keys.settings.lease / .milliseconds(2)))
        if abs(time - upkeep.renewed) > late { upkeep.steadySince = time }
        upkeep.renewed = time
        keeper?.noteRenewal()
    }

    /// The call of a full renewal. It takes the counts of acknowledgements from the consumers.
    func renewal() -> ScriptCall {
        var call = ScriptCall(broker.scripts.renewLease, lease.id, upkeep.mayEndLeases ? 1 : 0)
        for consumer in consumers where consumer.finishedCount > 0 {
            call.add(consumer.queue)
            call.add(exchange(&consumer.finishedCount, with: 0))
        }
        return call
    }

    /// Handles the reply to a full renewal.
    func renewed(_ reply: RedisValue) {
        guard let parts = reply.array, parts.count == 3, let time = parts[0].integer else {
            leaseState = .missing
            return
        }
        noteRenewal(at: time)
        upkeep.nextFullRenewal = .now.advanced(by: .seconds(300))
        upkeep.clockOffset = time - Int(MonotonicTime.now.nanoseconds / 1_000_000)
        if let count = parts[1].integer, count > 0 {
            logger.warning("requeued \(count.counted("message")) of workers whose leases have ended")
        }

        // A reply that was lost has left messages that only Redis knows about.
        var unknown = Set((parts[2].array ?? []).compactMap { lease.serial(ofReceipt: $0.bytes ?? []) })
        for channel in channels.values { unknown.subtract(channel.held.values.lazy.map(\.serial)) }
        unknown.subtract(
            [settlements.acknowledged, settlements.starting, settlements.front, settlements.back].joined()
        )
        unknown.subtract(requeuedAfterOperations)
        settlements.front += unknown
        for consumer in consumers { consumer.wantsFetch = true }
    }

    /// A master that has lost a replica may have been replaced by it.
    func checkMaster(_ role: RedisValue, _ link: RedisBrokerLink) throws(BrokerError) {
        let count = role.replicaCount ?? 0
        upkeep.maxReplicas = max(upkeep.maxReplicas, count)
        if count < max(1, upkeep.maxReplicas), link.stream.isFormerMaster { throw .formerMaster(url) }
    }

    /// Returns the messages that Celery's workers have held for longer than the visibility timeout, as they do themselves.
    ///
    /// Only those of this worker's queues, because another app in the same database may have a longer timeout.
    func restoreOverdueMessages(_ now: MonotonicTime) throws(BrokerError) {
        upkeep.nextRestore = now.advanced(by: .seconds(10))
        guard keepsDeliveries else { return }
        let link = try settledPublisher().link
        let attempt = "restoring the messages of Celery's workers"
        let timeout = Int(broker.keys.settings.visibilityTimeout.components.seconds)

        // One command shows whether the script is needed, once Redis's clock is known.
        let oldest = upkeep.serverTime(at: now) / 1000 - timeout
        let overdue = RedisCommand("ZCOUNT", broker.keys.unackedIndex, "-inf", oldest)
        if upkeep.renewed > 0, try link.call(overdue, attempt).integer == 0 { return }

        let call = ScriptCall(broker.scripts.listOverdue, timeout, upkeep.restoreRank)
        let reply = try link.call(call, attempt).array ?? []
        var router = RedisRouter(link)
        var count = 0
        for index in stride(from: 1, to: reply.count - 1, by: 2) {
            guard let tag = reply[index].bytes, let record = KombuMessage.parts(ofRecord: reply[index + 1].bytes ?? []),
                case .queues(let names) = try router.route(exchange: record.exchange, key: record.routingKey),
                let queue = names.first(where: { name in consumers.contains { $0.queue == name } })
            else { continue }

            var bytes: [UInt8] = []
            let step = broker.step(of: reader.append(record.message, from: queue, to: &bytes).priority, in: queue)
            var call = ScriptCall(broker.scripts.restoreOverdue, tag, record.message)
            // The record does not say which of an exchange's queues the message came from.
            for name in names { call.add(broker.keys.list(name, step: step)) }
            count += try link.call(call, attempt).integer ?? 0
            // The lease must be renewed in time.
            if MonotonicTime.now.nanoseconds(since: now) > Duration.milliseconds(200).nanoseconds { break }
        }

        upkeep.restoreRank = count > 0 ? 0 : reply.first?.integer ?? 0
        guard count > 0 else { return }
        upkeep.nextRestore = now.advanced(by: .milliseconds(500))
        logger.warning("requeued \(count.counted("message")) that Celery's workers held for over \(timeout) s")
    }
}
