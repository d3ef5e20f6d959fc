import CeleryWorker

/// Selects the dead letters that meet all conditions.
package struct DeadFilter: Sendable, Hashable {
    /// Task IDs or their prefixes. An empty list matches all messages.
    package var ids: [String] = []
    package var task: GlobPattern?
    package var reason: String?
    /// The exception type, such as `KeyError`.
    package var exception: String?
    /// The earliest time of dead-lettering, in seconds since 1970.
    package var since: Double?
    /// The latest time of dead-lettering.
    package var until: Double?

    /// The shortest prefix of an ID that is accepted. A shorter one would match too many IDs.
    package static let minIDPrefixLength = 6

    package init() {}

    func selects(_ message: DeadMessage) -> Bool {
        if !ids.isEmpty, !ids.contains(where: { Self.matches(id: $0, message) }) { return false }
        if let task, !task.matches(message.task ?? "") { return false }
        if let reason, reason != message.reason { return false }
        if let exception, exception != message.exceptionType { return false }

        guard since != nil || until != nil else { return true }
        guard let time = message.time else { return false }
        return time >= (since ?? time) && time <= (until ?? time)
    }

    private static func matches(id: String, _ message: DeadMessage) -> Bool {
        guard let taskID = message.taskID else { return false }
        return taskID == id || (id.utf8.count >= minIDPrefixLength && taskID.hasPrefix(id))
    }
}
