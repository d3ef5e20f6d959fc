import CeleryProtocol
import ChardIO

/// Steers which tasks begin, on all workers that share the Redis, over their restarts: pauses, and the rules `concurrency`, `unique` and
/// `debounce` of a task.
public struct FlowControl: Sendable {
    /// Rules of a task, or of all that a pattern matches, that were set while workers run.
    public struct Rule: Sendable, Hashable {
        public var task: String
        /// YAML, as it would stand below `tasks:` of queues.yaml.
        public var definition: String
    }

    /// Tasks that wait for the same: for a slot of their kind and key, or for the end of a pause.
    package struct Line: Sendable {
        package var queue: String
        /// The queue of the broker in which they wait.
        package var room: String
        /// Nil for those of a pause.
        package var task: String?
        /// Arguments and values, or the id of the pause.
        package var key: String
        package var running: Int
    }

    let celery: Celery
    let store: any HoldStore

    /// - Parameter celery: Whose Redis the workers share.
    /// - Throws: `CeleryError` without one.
    public init(_ celery: Celery) throws {
        guard let store = celery.holdStore else {
            throw CeleryError.notRunning("flow control needs Redis as the result backend; set result_backend.url")
        }
        self.celery = celery
        self.store = store
    }

    // MARK: Pauses

    /// Lets nothing of that begin any more, within a second. What runs goes on; what is paused waits in the broker, in its order, and holds
    /// up nothing else.
    ///
    /// Of a whole queue, workers of other makes go on consuming; the monitor and `chard pause` take it from these as well.
    ///
    /// - Parameter pause: What, why and until when.
    /// - Throws: `CeleryError` for a pause of nothing; what Redis says.
    public func pause(_ pause: Pause) async throws {
        guard pause.queue != nil || pause.task != nil || !pause.arguments.isEmpty else {
            throw CeleryError.notRunning("a pause needs a queue, a task or an argument value")
        }
        let text = String(decoding: JSONWriter.bytes(pause.value), as: UTF8.self)
        try await set(text, FlowBook.pausePrefix + pause.id)
    }

    /// Lets it go on.
    ///
    /// - Parameter id: Of the pause.
    /// - Returns: Whether there was one.
    @discardableResult
    public func resume(_ id: String) async throws -> Bool {
        guard try await pauses().contains(where: { $0.id == id }) else { return false }
        try await set(nil, FlowBook.pausePrefix + id)
        return true
    }

    /// What is paused now, the oldest first.
    public func pauses() async throws -> [Pause] {
        let now = celery.now
        return FlowBook(try await store.entries()).pauses.filter { !$0.isOver(at: now) }
    }

    // MARK: Rules

    /// Sets rules of a task, which go before those of queues.yaml and of its type.
    ///
    /// - Parameters:
    ///   - task: Its name, or a pattern such as `mail.*`.
    ///   - definition: YAML: `concurrency: {limit: 3, key: customer_id}`. `none` takes a rule away.
    /// - Throws: `ConfigurationError` with everything that is wrong; what Redis says.
    public func set(_ task: String, to definition: String) async throws {
        guard !(try FlowBook.settings(definition, of: task)).isEmpty else {
            throw CeleryError.notRunning("the rules of \(task) must include concurrency, unique or debounce")
        }
        try await set(definition, FlowBook.taskPrefix + task)
    }

    /// Makes what queues.yaml and the task's type say hold again.
    ///
    /// - Returns: Whether anything was set.
    @discardableResult
    public func reset(_ task: String) async throws -> Bool {
        guard try await rules().contains(where: { $0.task == task }) else { return false }
        try await set(nil, FlowBook.taskPrefix + task)
        return true
    }

    /// What was set, in the order in which it is looked at.
    public func rules() async throws -> [Rule] {
        FlowBook(try await store.entries()).rules.map { Rule(task: $0.pattern.text, definition: $0.definition) }
    }

    private func set(_ text: String?, _ name: String) async throws {
        try await store.setEntry(text, named: name)
    }

    // MARK: Who waits

    /// At most `limit` lines of each queue.
    package func lines(limit: Int = 500) async throws -> [Line] {
        var all: [Line] = []
        for queue in Set(celery.configuration.catalogue.queues.map(\.name) + (try await store.queuesWithRooms()))
            .sorted()
        {
            var (cursor, lines) = (0, [(line: FlowLine, room: Int)]())
            repeat {
                lines += try await store.lines(of: queue, from: &cursor, count: min(limit, 500))
            } while cursor != 0 && lines.count < limit
            for (line, room) in lines.prefix(limit) {
                let place = ParkedMessage.room(room, of: queue)
                switch line {
                case .limit(let task, let key):
                    let running = try await store.taken(line)
                    all.append(Line(queue: queue, room: place, task: task, key: key, running: running))
                case .pause(let id): all.append(Line(queue: queue, room: place, task: nil, key: id, running: 0))
                case .stray: break
                }
            }
        }
        return all
    }
}
