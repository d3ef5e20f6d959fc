/// An error that a task throws when a server reports too many requests.
///
/// The task starts again after `delay`, without using a retry. No task with the key of its ``Throttle`` starts until
/// then.
public struct Throttled: Error, Sendable, Hashable {
    public let delay: Duration

    /// - Parameter delay: How long to wait. It is clamped to the range from zero to 31 days.
    public init(_ delay: Duration) { self.delay = min(max(delay, .zero), Throttle.Rate.periods.upperBound) }
}
