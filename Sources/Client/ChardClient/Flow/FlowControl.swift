import CeleryProtocol
import ChardIO

/// Sets pauses and the rules `concurrency`, `unique`, `debounce`, `throttle` and `fair` at run time. They apply to all workers
/// that share the Redis, and survive restarts.
public struct FlowControl: Sendable {
    /// The runtime rules of a task, or of all tasks that match a pattern.
    public struct Rule: Sendable, Hashable {
        public var task: String
        /// YAML, as under `tasks:` in queues.yaml.
        public var definition: String
    }

    let celery: Celery
    let store: any HoldStore

    /// - Parameter celery: A client of the workers' Redis.
    /// - Throws: `CeleryError` without one.
    public init(_ celery: Celery) throws {
        guard let store = celery.holdStore else {
            let advice =
                celery.configuration.isStoreInBroker
                ? "grant the broker's user the permissions in docs/security/permissions.md"
                : "set result_backend.url, or pass -A with your app"
            throw CeleryError.notRunning("flow control needs Redis; \(advice)")
        }
        self.celery = celery
        self.store = store
    }

    // MARK: Pauses

    /// Stops matching tasks from starting, within a second. Running tasks continue. Paused tasks wait in the broker, in order, and
    /// block no others.
    ///
    /// Celery workers keep consuming a paused queue. The monitor and `chard pause` also cancel their consumers.
    ///
    /// - Parameter pause: What, why and until when.
    /// - Throws: `CeleryError` for a pause without conditions, and errors of Redis.
    public func pause(_ pause: Pause) async throws {
        guard pause.queue != nil || pause.task != nil || !pause.arguments.isEmpty else {
            throw CeleryError.notRunning("a pause needs a queue, a task or an argument value")
        }
        let text = String(decoding: JSONWriter.bytes(pause.value), as: UTF8.self)
        try await store.setEntry(text, named: FlowOverrides.pausePrefix + pause.id)
    }

    /// Ends a pause.
    ///
    /// - Parameter id: The pause's ID.
    /// - Returns: Whether there was one.
    @discardableResult
    public func resume(_ id: String) async throws -> Bool {
        guard try await pauses().contains(where: { $0.id == id }) else { return false }
        try await store.setEntry(nil, named: FlowOverrides.pausePrefix + id)
        return true
    }

    /// What is paused now, the oldest first.
    public func pauses() async throws -> [Pause] {
        let now = celery.now
        return FlowOverrides(try await store.entries()).pauses.filter { !$0.isOver(at: now) }
    }

    // MARK: Rules

    /// Sets a task's rules, which override those of queues.yaml and of its type.
    ///
    /// - Parameters:
    ///   - task: Its name, or a pattern such as `mail.*`.
    ///   - definition: YAML, such as `concurrency: {limit: 3, key: customer_id}`. `none` disables a rule.
    /// - Throws: `ConfigurationError` with all problems, and errors of Redis.
    public func set(_ task: String, to definition: String) async throws {
        let settings = try FlowOverrides.settings(definition, of: task)
        guard !settings.isEmpty else {
            throw CeleryError.notRunning(
                "the rules of \(task) must include concurrency, unique, debounce, throttle or fair"
            )
        }
        try await store.setEntry(definition, named: FlowOverrides.taskPrefix + task)
    }

    /// Restores the rules of queues.yaml and of the task's type.
    ///
    /// - Returns: Whether anything was set.
    @discardableResult
    public func reset(_ task: String) async throws -> Bool {
        guard try await rules().contains(where: { $0.task == task }) else { return false }
        try await store.setEntry(nil, named: FlowOverrides.taskPrefix + task)
        return true
    }

    /// The runtime rules, in order of precedence.
    public func rules() async throws -> [Rule] {
        FlowOverrides(try await store.entries()).rules.map { Rule(task: $0.pattern.text, definition: $0.definition) }
    }
}
