import CeleryProtocol

/// How long a message waited before its task started. Celery's messages carry no time, so this is often unknown.
///
/// The AMQP property `timestamp` is not used, because it has only whole seconds.
enum QueueTime {
    /// The header in which the Celery integration of Sentry's SDK sends the time, in seconds since 1970.
    private static let sentryHeader = "sentry-task-enqueued-time"
    /// The header of a dead letter that was requeued, which still has its first timestamps and ETA.
    private static let requeuesHeader = "x-chard-requeues"
    /// The waits that are reported, in seconds. Clocks may differ by a little. A wait of more than a month is a
    /// mistake, such as an ETA in the past.
    private static let plausible = -1.0...30 * 86400

    /// The seconds since the message was published or became due, or nil if that is unknown.
    ///
    /// - Parameter now: Microseconds since 1970.
    static func seconds(of message: TaskMessage, now: Int64) -> Double? {
        // For a redelivery, the time since publishing would include an earlier run.
        guard !message.deliveryInfo.redelivered, !message.isAgain else { return nil }
        let eta = message.eta.map { Double($0.microsecondsSince1970) / 1e6 }
        // A retry may have the timestamps of the first attempt.
        let published = message.retries == 0 ? published(message) : nil
        guard let due = eta.map({ max($0, published ?? $0) }) ?? published else { return nil }

        let seconds = Double(now) / 1e6 - due
        guard plausible.contains(seconds), message.header(requeuesHeader) == nil else { return nil }
        return (max(0, seconds) * 1e6).rounded() / 1e6
    }

    /// When a message was published, in seconds since 1970. The sender's timestamp comes first, because the broker may
    /// stamp each copy that a worker makes.
    private static func published(_ message: TaskMessage) -> Double? {
        message.header(sentryHeader)?.doubleValue
            ?? message.header(TaskRun.brokerHeader)?.intValue.map { Double($0) / 1000 }
    }
}
