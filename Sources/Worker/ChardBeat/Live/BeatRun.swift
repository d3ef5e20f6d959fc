public import CeleryProtocol

/// A run of a periodic task that was sent.
public struct BeatRun: Sendable, Hashable {
    /// The time for which it was sent.
    public var time: Timestamp
    /// The task's ID.
    public var id: String
    /// Nil if the task is waiting or running, or its result has expired.
    public var state: TaskState?
    /// When it ended; ISO 8601.
    public var dateDone: String?
}
