public import CeleryProtocol

/// A run of a periodic task that was sent.
public struct BeatRun: Sendable, Hashable {
    /// The time for which it was sent.
    public var time: Timestamp
    /// Of its task.
    public var id: String
    /// Nil: nothing is stored: it waits, runs, or its result has expired.
    public var state: TaskState?
    /// When it ended; ISO 8601.
    public var dateDone: String?
}
