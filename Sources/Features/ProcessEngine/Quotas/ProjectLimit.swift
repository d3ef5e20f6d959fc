/// A project's quota and its usage. Subprocesses do not count, and are never queued.
package struct ProjectLimit: Sendable {
    package var project: String
    /// The maximum number of concurrent processes, or nil for no limit.
    package var running: Int?
    /// The maximum number of starts per day in UTC, or nil for no limit.
    package var aDay: Int?
    package var runningNow = 0
    package var begunToday = 0
    /// The number of queued processes.
    package var waiting = 0
}

/// Sets, removes or keeps a limit.
package enum LimitChange: Sendable, Hashable {
    case keep
    case none
    case to(Int)
}
