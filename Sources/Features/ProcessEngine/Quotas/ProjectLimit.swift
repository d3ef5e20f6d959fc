/// How many processes of a project may run, and how many do. Parts of others don't count, and never wait.
package struct ProjectLimit: Sendable {
    package var project: String
    /// At once; nil: as many as are started.
    package var running: Int?
    /// Begun on one day, UTC.
    package var aDay: Int?
    package var runningNow = 0
    package var begunToday = 0
    package var waiting = 0
}

/// A number that is set, taken away, or left as it is.
package enum LimitChange: Sendable, Hashable {
    case keep
    case none
    case to(Int)
}
