import CeleryProtocol
import ChardState

extension TaskContext {
    /// The task's session ID: its header `session_id`, or else its keyword argument `session_id`.
    public var sessionID: String? {
        if let id = AgentID.text(message.header(StateSettings.sessionKey)) { return id }
        return AgentID.text((try? message.body.values())?.kwargs[StateSettings.sessionKey])
    }

    /// The task's session. Its methods throw `noSession` if the task has no ``sessionID``.
    public var session: TaskSession { TaskSession(id: sessionID, kind: .session, context: self) }

    /// Any session, with the same protection against redeliveries as ``session``.
    public func session(_ id: String) -> TaskSession { TaskSession(id: id, kind: .session, context: self) }

    /// An agent's state, with the same protection against redeliveries as ``session``. It is not cached.
    public func agentState(_ id: String) -> TaskSession { TaskSession(id: id, kind: .agent, context: self) }

    /// All sessions, as a client uses them. A redelivered task repeats these writes.
    public var sessions: DocumentStore { services.celery.sessions }
    /// The state of all agents, as a client uses it. A redelivered task repeats these writes.
    public var agents: DocumentStore { services.celery.agents }
    /// Model weights.
    public var models: ModelStore { services.celery.models }
    /// Shared counters.
    public var metrics: MetricStore { services.celery.metrics }

    /// Sends a task of a session as a child of this one.
    @discardableResult
    public func send<T: CeleryTask>(_ task: T, session: String) async throws -> AsyncResult<T.Output> {
        try await send(task, SendOptions(session: session))
    }
}
