/// Throw it when a server reports too many requests.
///
/// The task starts again after `delay`, without using a retry. No task with the key of its ``Throttle`` starts until then.
public struct Throttled: Error, Sendable, Hashable {
    public let delay: Duration

    /// - Parameter delay: A negative one counts as zero, and one of more than 31 days as 31 days.
    public init(_ delay: Duration) { self.delay = min(max(delay, .zero), Throttle.Rate.periods.upperBound) }
}
