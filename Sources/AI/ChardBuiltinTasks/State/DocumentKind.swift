import CeleryWorker

/// The differences between sessions and agent states, for their tasks and commands.
package protocol DocumentKind: Sendable {
    /// The word in the names of tasks, commands and audit entries.
    static var name: String { get }
    /// The word in messages and help texts.
    static var noun: String { get }
    /// The default expiry, as `--help` describes it.
    static var defaultTTL: String { get }

    /// The store that holds all documents of this kind.
    static func store(_ celery: Celery) -> DocumentStore
    /// One document, as a running task accesses it.
    static func document(_ id: String, in context: TaskContext) -> TaskSession
}

/// Selects sessions in the generic tasks and commands.
package enum SessionKind: DocumentKind {
    package static let name = "session"
    package static let noun = "session"
    package static let defaultTTL = "state.session_ttl"

    package static func store(_ celery: Celery) -> DocumentStore { celery.sessions }
    package static func document(_ id: String, in context: TaskContext) -> TaskSession { context.session(id) }
}

/// Selects agent states in the generic tasks and commands.
package enum AgentKind: DocumentKind {
    package static let name = "agent"
    package static let noun = "agent state"
    package static let defaultTTL = "never"

    package static func store(_ celery: Celery) -> DocumentStore { celery.agents }
    package static func document(_ id: String, in context: TaskContext) -> TaskSession { context.agentState(id) }
}
