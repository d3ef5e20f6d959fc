public import CeleryProtocol

/// A run of a periodic task that was sent.
public struct BeatRun: Sendable, Hashable {
    /// The time for which the run was sent.
    public var time: Timestamp
    /// The task's ID.
    public var id: String
    /// The task's state. It is nil if the task is waiting or running, or its result has expired.
    public var state: TaskState?
    /// When the task ended, in ISO 8601.
    public var dateDone: String?
}
