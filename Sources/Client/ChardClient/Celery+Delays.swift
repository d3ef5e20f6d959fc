import CeleryProtocol
import ChardIO

/// Messages that are to come later wait in the broker, not in a worker's memory.
extension Celery {
    /// Waits up to this long are held by the worker.
    package static let holdLimit = Duration.seconds(2)

    /// Publishes to the queue that is the routing key, now or on the detour of a delay.
    ///
    /// - Parameter isFine: Whether it takes a detour even for fractions of a second.
    package func publish(
        _ publication: TaskPublication,
        delay: Duration = .zero,
        isFine: Bool = false
    ) async throws(BrokerError) {
        try await publish(BrokerMessage(publication), delay: delay, isFine: isFine)
    }

    package func publish(_ message: BrokerMessage, delay: Duration, isFine: Bool = false) async throws(BrokerError) {
        let target = message.routingKey
        // What is for every worker, or for one alone, waits where it arrives.
        guard isFine || broker.wait(for: delay) > .zero, !QueueSettings.isOfOneWorker(target),
            !configuration.catalogue.broadcasts.contains(target)
        else { return try await publish([message]) }
        try await publisher.publish(message, delay: min(delay, longestHop ?? delay), isFine: isFine)
    }

    /// How much of a delay a message spends in the broker before a worker sees it again.
    package func hop(of delay: Duration) -> Duration { broker.wait(for: min(delay, longestHop ?? delay)) }

    /// So that a worker sees a delayed task often enough to discard it while its revocation is remembered. Celery
    /// achieves that by delivering it again after each visibility timeout.
    private var longestHop: Duration? {
        // Each hop costs RabbitMQ more, and with Redis a revocation lasts until its task is due.
        guard broker.capabilities.contains(.exactDelays) || resultStore == nil else { return nil }
        return max(configuration.worker.revokeExpires / 2, .seconds(1))
    }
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
