import CeleryProtocol
import ChardIO
import OrderedCollections

/// Estimates how long a message has waited. Celery's messages carry no time, so the wait usually counts from when a
/// worker first received the message.
extension TaskRun {
    /// The header that says when a worker first saw the message, in microseconds since 1970.
    private static let seenHeader = "x-chard-seen"
    /// The header that RabbitMQ sets if `message_interceptors.incoming.set_header_timestamp` is on.
    static let brokerHeader = "timestamp_in_ms"

    /// The least time for which the message has been due.
    func waited(_ clock: any EngineClock) -> Duration {
        let now = clock.wallTime
        let due = max(firstSeen(clock, now: now), message.eta?.microsecondsSince1970 ?? 0)
        return .microseconds(max(0, now - due))
    }

    /// Whether a claim may exist for the waiting message. False if it comes straight from a producer that takes no
    /// claims.
    var mayHaveWaitingClaim: Bool {
        isRepeat || message.retries > 0 || message.header(Self.seenHeader) != nil
            || FlowKeys.producersClaim(of: message) != nil
    }

    /// The headers that carry the waiting time to a copy of the message. Only unique tasks need them.
    func waitingHeaders(_ clock: any EngineClock) -> CeleryMap {
        guard holds?.rules.unique != nil else { return [:] }
        return [Self.seenHeader: .int(Int(firstSeen(clock, now: clock.wallTime)))]
    }

    /// The earliest time at which the message is known to have existed, in microseconds since 1970.
    private func firstSeen(_ clock: any EngineClock, now: Int64) -> Int64 {
        let received = now - (delivery.receivedAt.map { clock.now.nanoseconds(since: $0) / 1000 } ?? 0)
        // A retry has the headers of the first attempt.
        guard message.retries == 0 else { return received }

        let seen = message.header(Self.seenHeader)?.intValue
        let published = message.header(Self.brokerHeader)?.intValue.map {
            $0.multipliedReportingOverflow(by: 1000).partialValue
        }
        let times = [seen, published].compactMap(\.self).filter { $0 > 0 }
        return times.map(Int64.init).reduce(received, min)
    }
}
