import CeleryWorker

/// Which dead letters are meant: those for which all holds that is said here.
package struct DeadFilter: Sendable, Hashable {
    /// Ids of tasks, or their beginnings; none: any.
    package var ids: [String] = []
    package var task: GlobPattern?
    package var reason: String?
    /// The kind of exception, such as `KeyError`.
    package var exception: String?
    /// They died at this moment or later; seconds since 1970.
    package var since: Double?
    /// They died at this moment or earlier.
    package var until: Double?

    /// A shorter beginning would be that of many.
    package static let shortestID = 6

    package init() {}

    func selects(_ message: DeadMessage) -> Bool {
        if !ids.isEmpty, !ids.contains(where: { Self.names($0, message) }) { return false }
        if let task, !task.matches(message.task ?? "") { return false }
        if let reason, reason != message.reason { return false }
        if let exception, exception != message.exceptionType { return false }
        guard since != nil || until != nil else { return true }
        guard let time = message.time else { return false }
        return time >= since ?? time && time <= until ?? time
    }

    private static func names(_ id: String, _ message: DeadMessage) -> Bool {
        message.taskID == id || id.utf8.count >= shortestID && message.taskID?.hasPrefix(id) == true
    }
}
