import CeleryWorker

/// The differences between sessions and agent states, for their tasks and commands.
package protocol DocumentKind: Sendable {
    /// In the names of tasks, commands and audit entries.
    static var name: String { get }
    /// In sentences.
    static var noun: String { get }
    /// For `--help`.
    static var defaultTTL: String { get }

    static func store(_ celery: Celery) -> DocumentStore
    static func document(_ id: String, in context: TaskContext) -> TaskSession
}

package enum SessionKind: DocumentKind {
    package static let (name, noun, defaultTTL) = ("session", "session", "state.session_ttl")

    package static func store(_ celery: Celery) -> DocumentStore { celery.sessions }
    package static func document(_ id: String, in context: TaskContext) -> TaskSession { context.session(id) }
}

package enum AgentKind: DocumentKind {
    package static let (name, noun, defaultTTL) = ("agent", "agent state", "never")

    package static func store(_ celery: Celery) -> DocumentStore { celery.agents }
    package static func document(_ id: String, in context: TaskContext) -> TaskSession { context.agentState(id) }
}
