/// A project's quota and its usage. Subprocesses do not count, and are never queued.
package struct ProjectLimit: Sendable {
    package var project: String
    /// Concurrent processes; nil for no limit.
    package var running: Int?
    /// Starts per day, in UTC.
    package var aDay: Int?
    package var runningNow = 0
    package var begunToday = 0
    package var waiting = 0
}

/// Sets, removes or keeps a limit.
package enum LimitChange: Sendable, Hashable {
    case keep
    case none
    case to(Int)
}
