import CeleryWorker

/// Selects the dead letters that meet all conditions.
package struct DeadFilter: Sendable, Hashable {
    /// Task IDs or their prefixes. Empty matches all.
    package var ids: [String] = []
    package var task: GlobPattern?
    package var reason: String?
    /// The exception type, such as `KeyError`.
    package var exception: String?
    /// The earliest time of dead-lettering, in seconds since 1970.
    package var since: Double?
    /// The latest time of dead-lettering.
    package var until: Double?

    /// A shorter prefix would match too many IDs.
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
