import CeleryProtocol
import ChardIO
import OrderedCollections

/// Which events somebody wants to read; an empty set: all of them.
struct EventFilter: Sendable, Hashable {
    /// `task-failed`, or `task-*`.
    var types: [String] = []
    /// Of tasks, with `*` for any characters.
    var names: [String] = []
    /// Celery's states: FAILURE, …
    var states: Set<String> = []
    var workers: [String] = []

    private static let stateOfType = [
        "task-sent": "PENDING", "task-received": "RECEIVED", "task-started": "STARTED", "task-succeeded": "SUCCESS",
        "task-failed": "FAILURE", "task-retried": "RETRY", "task-revoked": "REVOKED", "task-rejected": "REJECTED",
    ]

    static func state(_ type: String) -> String? { stateOfType[type] }

    func takes(_ event: NamedEvent) -> Bool {
        Self.matches(event.type, types)
            && (names.isEmpty || event.name.map { Self.matches($0, names) } ?? false)
            && (states.isEmpty || Self.state(event.type).map(states.contains) ?? false)
            && Self.matches(event.hostname, workers)
    }

    private static func matches(_ text: String, _ patterns: [String]) -> Bool {
        patterns.isEmpty || patterns.contains { StarPattern.matches(text, $0) }
    }
}
