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
        /// For how many milliseconds renewals must have been on time before the session may end other leases.
        private static let minSteadyTime = 7500
        private static let fullRenewalInterval = Duration.seconds(300)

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
        var lastRenewal = 0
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
        var mayEndLeases: Bool { lastRenewal - steadySince >= Self.minSteadyTime }

        /// Whether a renewal has told the session Redis's time.
        var knowsServerTime: Bool { lastRenewal > 0 }

        /// By Redis's clock, in milliseconds.
        func serverTime(at now: MonotonicTime) -> Int { Int(now.nanoseconds / 1_000_000) + clockOffset }

        mutating func requestFullRenewal() {
            next = .now
            nextFullRenewal = .now
        }

        /// Records a renewal. It is late if more than `maxGap` has passed since the last one. Both are in milliseconds.
        mutating func noteRenewal(at time: Int, maxGap: Int) {
            if abs(time - lastRenewal) > maxGap { steadySince = time }
            lastRenewal = time
        }

        /// Schedules the next full renewal, and sets the clock by the time in Redis's reply.
        mutating func noteFullRenewal(at time: Int) {
            nextFullRenewal = .now.advanced(by: Self.fullRenewalInterval)
            clockOffset = time - Int(MonotonicTime.now.nanoseconds / 1_000_000)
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

        mutating func forgetStatistics() {
            watchCount = nil
            yieldsToCelery = false
        }
    }

    /// A session is busy if it has acknowledged this many messages since the last renewal.
    private static let minBusyCount = 20
    /// An idle session pings its listener in one of this many upkeeps.
    private static let idlePingPeriod = 3
    /// A session that consumes no tasks searches for expired leases in one of this many upkeeps.
    private static let rareSearchPeriod = 5
    /// A renewal is late after this many milliseconds, or after half of the lease's time.
    private static let maxRenewalGap = 5000

    func appendUpkeep(_ now: MonotonicTime, to link: RedisBrokerLink) {
        upkeep.next = now.advanced(by: broker.renewal)
        upkeep.count += 1

        let isBusy = consumers.reduce(0) { $0 + $1.finishedCount } >= Self.minBusyCount
        let isIdle = !isBusy && copies.isEmpty && now < upkeep.nextFullRenewal
        if !isIdle || upkeep.count.isMultiple(of: Self.idlePingPeriod) { listener?.ping() }
        guard hasLease else { return append(RedisCommand("PING"), .ignored, to: link) }
        if isIdle { appendIdleRenewal(now, to: link) } else { append(takeRenewalCall(), .renewal, to: link) }

        guard keepsDeliveries else { return }
        if isBusy {
            append(RedisCommand("INFO", "commandstats"), .statistics, to: link)
        } else {
            upkeep.forgetStatistics()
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
        let searchesForExpiredLeases = keepsDeliveries ? !isEven : upkeep.count.isMultiple(of: Self.rareSearchPeriod)
        if searchesForExpiredLeases, upkeep.mayEndLeases {
            append(RedisCommand("ZCOUNT", broker.keys.leases, "-inf", time), .expiredLeases, to: link)
        }
        // The first idle consumer of a queue may have died or stalled without passing its turn on.
        appendListCheck(for: consumers.filter { isEven || !isWokenWhenDue($0) }, to: link)
    }

    func noteRenewal(at time: Int) {
        let halfLease = Int(broker.keys.settings.lease / .milliseconds(2))
        upkeep.noteRenewal(at: time, maxGap: min(Self.maxRenewalGap, halfLease))
        keeper?.noteRenewal()
    }

    /// The call of a full renewal. It takes the counts of acknowledgements from the consumers.
    func takeRenewalCall() -> ScriptCall {
        var call = ScriptCall(broker.scripts.renewLease, lease.id, upkeep.mayEndLeases ? 1 : 0)
        for consumer in consumers where consumer.finishedCount > 0 {
            call.add(consumer.queue)
            call.add(exchange(&consumer.finishedCount, with: 0))
        }
        return call
    }

    /// Handles the reply to a full renewal.
    func handleRenewal(_ reply: RedisValue) {
        guard let parts = reply.array, parts.count == 3, let time = parts[0].integer else {
            leaseState = .missing
            return
        }
        let requeuedCount = parts[1].integer ?? 0
        let receipts = parts[2].array ?? []

        noteRenewal(at: time)
        upkeep.noteFullRenewal(at: time)
        if requeuedCount > 0 {
            logger.warning("requeued \(requeuedCount.counted("message")) of workers whose leases have ended")
        }

        settlements.front += unknownSerials(among: receipts)
        for consumer in consumers { consumer.wantsFetch = true }
    }

    /// The messages under the lease that only Redis knows about, because the reply that contained them was lost.
    private func unknownSerials(among receipts: [RedisValue]) -> Set<Int> {
        var unknown = Set(receipts.compactMap { lease.serial(ofReceipt: $0.bytes ?? []) })
        for channel in channels.values { unknown.subtract(channel.held.values.lazy.map(\.serial)) }
        let settled = [settlements.acknowledged, settlements.starting, settlements.front, settlements.back]
        unknown.subtract(settled.joined())
        unknown.subtract(requeuedAfterOperations)
        return unknown
    }

    /// A master that has lost a replica may have been replaced by it.
    func checkMaster(role: RedisValue, on link: RedisBrokerLink) throws(BrokerError) {
        let count = role.replicaCount ?? 0
        upkeep.maxReplicas = max(upkeep.maxReplicas, count)
        if count < max(1, upkeep.maxReplicas), link.stream.isFormerMaster { throw .formerMaster(url) }
    }
}
