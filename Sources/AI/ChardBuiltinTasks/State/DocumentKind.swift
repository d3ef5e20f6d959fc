import CeleryWorker

/// What the tasks and commands for sessions and for agent states differ in.
protocol DocumentKind: Sendable {
    /// In the names of tasks, commands and audit entries.
    static var name: String { get }
    /// In sentences.
    static var noun: String { get }
    /// For `--help`.
    static var defaultTTL: String { get }

    static func store(_ celery: Celery) -> DocumentStore
    static func document(_ id: String, in context: TaskContext) -> TaskSession
}

enum SessionKind: DocumentKind {
    static let (name, noun, defaultTTL) = ("session", "session", "state.session_ttl")

    static func store(_ celery: Celery) -> DocumentStore { celery.sessions }
    static func document(_ id: String, in context: TaskContext) -> TaskSession { context.session(id) }
}

enum AgentKind: DocumentKind {
    static let (name, noun, defaultTTL) = ("agent", "agent state", "never")

    static func store(_ celery: Celery) -> DocumentStore { celery.agents }
    static func document(_ id: String, in context: TaskContext) -> TaskSession { context.agentState(id) }
}
