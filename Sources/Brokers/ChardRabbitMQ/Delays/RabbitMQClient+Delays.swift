import ChardAMQP
import ChardIO
import Synchronization

/// Delays without a plugin.
///
/// For each power of two of seconds there is an exchange and a queue `chard.delay.level.<n>` whose messages expire
/// after 2ⁿ seconds, and for each target queue a gate `chard.delay.to.<queue>` (``DelayQueue``, ``DelayGate``). A
/// worker that receives a message early delays it again by a smaller power, so a delay takes as many hops as it has
/// bits. Fine delays also use fractions of a second, from `chard.delay.level.500ms` down to 31 ms.
extension RabbitMQClient {
    /// How long a gate is assumed to exist after it was declared. A deleted gate blocks the delays of all queues.
    private static let gateCacheLifetime = Duration.seconds(10)
    /// Bounds the cache of gates, because an application may have a queue for each customer.
    private static let maxKnownGates = 10_000

    func publish(_ message: BrokerMessage, delay: Duration, isFine: Bool) async throws(AMQPError) {
        var message = message.withToken
        guard let level = isFine ? DelayQueue.fineLevel(of: delay) : DelayQueue.level(endingBefore: delay) else {
            return try await publisher.publish(message, timeout: timeout)
        }

        let gate = DelayGate(target: message.routingKey)
        let version = try await ensure(gate)
        let priority = (try? BasicProperties(decoding: message.properties))?.priority
        let delayQueue = DelayQueue(level: level, priority: priority, version)
        message.exchange = delayQueue.name
        message.routingKey = gate.name

        do throws(AMQPError) {
            try await publisher.publish(message, timeout: timeout)
        } catch {
            switch error.code {
            case .unroutable, .channelClosed(404): break
            default: throw error
            }
            // The delay queue does not exist yet.
            try await publisher.perform(onAnyConnection: true) { (connection, channel) throws(AMQPError) in
                try connection.make(delayQueue, channel: channel)
            }
            try await publisher.publish(message, timeout: timeout)
        }
    }

    /// Declares the gate unless that was done recently, and returns the version of the broker that has it.
    private func ensure(_ gate: DelayGate) async throws(AMQPError) -> RabbitMQVersion? {
        let now = MonotonicTime.now
        if let cached = gates.withLock({ $0[gate.target] }), now < cached.until { return cached.version }
        let version = try await publisher.perform(onAnyConnection: true) { (connection, channel) throws(AMQPError) in
            try connection.ensure(gate, channel: channel)
            return RabbitMQVersion(connection.brokerVersion)
        }
        gates.withLock { gates in
            if gates.count >= Self.maxKnownGates { gates.removeAll() }
            gates[gate.target] = (now.advanced(by: Self.gateCacheLifetime), version)
        }
        return version
    }
}
