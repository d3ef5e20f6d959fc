import CeleryProtocol
import ChardAMQP
import ChardIO
import Synchronization

/// Messages that are to come later wait in the broker, not in a worker's memory.
///
/// For each power of two of seconds there is an exchange and a queue `chard.delay.level.<n>` whose messages expire after 2ⁿ
/// seconds, and for each queue that they go to a gate `chard.delay.to.<queue>` (``DelayQueue``, ``DelayGate``). A worker that
/// gets one before its time sends it on to a smaller power, so that a wait takes as many hops as it has bits, and the last
/// two seconds are held in memory. If many messages wait for a moment, as under a rate limit, they use fractions of a second:
/// `chard.delay.level.500ms` and so on to 31 ms.
extension Celery {
    /// Waits up to this long are held by the worker.
    package static let holdLimit = Duration.seconds(2)
    /// How long a gate that was there is taken to be there.
    private static let gateTrust = Duration.seconds(600)

    /// Publishes to the queue that is the routing key, now or on the detour of a delay.
    ///
    /// - Parameter isFine: Whether it takes a detour even for fractions of a second.
    package func publish(
        _ publication: TaskPublication,
        delay: Duration = .zero,
        isFine: Bool = false
    ) async throws(AMQPError) {
        try await taskPublisher.publish(AMQPMessage(publication), delay: delay, isFine: isFine)
    }

    func publishThroughDelayQueue(_ message: AMQPMessage, delay: Duration, isFine: Bool) async throws(AMQPError) {
        var message = message
        let chosen = isFine ? Self.fineLevel(of: delay) : Self.level(of: delay)
        // What is for every worker, or for one alone, waits where it arrives.
        let target = message.routingKey
        guard let level = chosen, !QueueSettings.isOfOneWorker(target), !configuration.catalogue.broadcasts.contains(target)
        else { return try await publish([message]) }
        let gate = DelayGate(target: target)
        let version = try await ensure(gate)
        let priority = (try? BasicProperties(decoding: message.properties))?.priority
        let delay = DelayQueue(level: level, priority: priority, version)
        message.exchange = delay.name
        message.routingKey = gate.name
        do throws(AMQPError) {
            try await publisher.publish(message, timeout: configuration.broker.publishTimeout)
        } catch {
            switch error.code {
            case .unroutable, .channelClosed(404): break
            default: throw error
            }
            try await publisher.perform { (connection, channel) throws(AMQPError) in
                _ = try connection.ensure(delay, channel: channel)
            }
            try await publisher.publish(message, timeout: configuration.broker.publishTimeout)
        }
    }

    /// Declares the gate unless that was done recently, and returns the version of the broker that has it.
    private func ensure(_ gate: DelayGate) async throws(AMQPError) -> RabbitMQVersion? {
        let now = MonotonicTime.now
        if let known = gates.withLock({ $0[gate.target] }), now < known.until { return known.version }
        let version = try await publisher.perform { (connection, channel) throws(AMQPError) in
            try connection.ensure(gate, channel: channel)
            return RabbitMQVersion(connection.brokerVersion)
        }
        gates.withLock { gates in
            // Whoever names queues after customers has no end of them.
            if gates.count >= 10_000 { gates.removeAll() }
            gates[gate.target] = (now.advanced(by: Self.gateTrust), version)
        }
        return version
    }

    /// The largest power of two seconds that fits into the delay; nil when it is short enough to be held.
    static func level(of delay: Duration) -> Int? {
        let seconds = delay.components.seconds
        guard delay >= .seconds(1), seconds >= 1 else { return nil }
        return min(DelayQueue.levels.upperBound, Int64.bitWidth - 1 - seconds.leadingZeroBitCount)
    }

    /// The same with fractions of a second, down to 2⁻⁵, which also stands for what is shorter.
    ///
    /// A little too long is fine where that saves the hops of what is left: at most a quarter, and a quarter of a second.
    static func fineLevel(of delay: Duration) -> Int {
        let levels = DelayQueue.levels
        let fitting =
            level(of: delay)
            ?? (levels.lowerBound...(-1)).reversed().first {
                .milliseconds(DelayQueue.milliseconds($0)) <= delay
            }
        guard let fitting else { return levels.lowerBound }
        guard fitting < levels.upperBound else { return fitting }
        let surplus = .milliseconds(DelayQueue.milliseconds(fitting + 1)) - delay
        return surplus <= min(delay / 4, .milliseconds(250)) ? fitting + 1 : fitting
    }

    /// How long a message stays in the broker before a worker sees it again.
    package static func hop(of delay: Duration) -> Duration { level(of: delay).map { .seconds(1 << $0) } ?? .zero }
}

extension Timestamp {
    package static func fromNow(_ duration: Duration) -> Timestamp {
        Timestamp(microsecondsSince1970: WallClock.microseconds).advanced(by: duration)
    }

    package func advanced(by duration: Duration) -> Timestamp {
        let (seconds, attoseconds) = duration.components
        let (whole, overflow) = seconds.multipliedReportingOverflow(by: 1_000_000)
        guard !overflow else { return self }
        let distance = whole &+ attoseconds / 1_000_000_000_000
        let (sum, sumOverflow) = microsecondsSince1970.addingReportingOverflow(distance)
        return sumOverflow ? self : Timestamp(microsecondsSince1970: sum)
    }
}
