import CeleryProtocol
import ChardIO
import OrderedCollections

/// Sets pauses and the rules `concurrency`, `unique`, `debounce`, `throttle` and `fair` at run time. They apply to all workers
/// that share the Redis, and survive restarts.
public struct FlowControl: Sendable {
    /// The runtime rules of a task, or of all tasks that match a pattern.
    public struct Rule: Sendable, Hashable {
        public var task: String
        /// YAML, as under `tasks:` in queues.yaml.
        public var definition: String
    }

    /// The tasks of one `FlowLine`.
    package struct Line: Sendable {
        /// What they wait for, unless they are paused.
        package enum Reason: String, Sendable {
            case slot, rate, throttle
            /// Only for a free worker, in their turn. They are a backlog like the messages in their queue.
            case worker

            fileprivate var text: String {
                switch self {
                case .slot: "concurrency limit"
                case .rate: "rate limit"
                case .throttle: "throttle"
                case .worker: "its turn"
                }
            }
        }

        package var queue: String
        /// Their holding queue.
        package var holdingQueue: String
        /// Nil for a pause, and empty if the line has tasks of any name.
        package var task: String?
        /// Arguments and values, or the id of the pause.
        package var key: String
        package var running: Int
        package var reason = Reason.slot
        /// The key of a throttle that `Throttled` has paused, and for how much longer.
        var pause: (scope: KeyedLine.Scope, time: Duration)?

        /// Why its tasks wait, for people.
        package var reasonText: String {
            guard let seconds = pause.map({ $0.time.components.seconds + 1 }) else { return reason.text }
            let unit: Int64 =
                switch seconds {
                case ...120: 1
                case ...7200: 60
                case ...(2 * 86_400): 3600
                default: 86_400
                }
            return "throttle, paused for \(Duration.seconds((seconds + unit / 2) / unit * unit).settingText)"
        }

        package var isRateLimited: Bool { reason == .rate || reason == .throttle }

        static func rate(of task: String, isDue: Bool, queue: String, holdingQueue: String) -> Line {
            let key = isDue ? "due" : ""
            return Line(queue: queue, holdingQueue: holdingQueue, task: task, key: key, running: 0, reason: .rate)
        }
    }

    let celery: Celery
    let store: any HoldStore

    /// - Parameter celery: A client of the workers' Redis.
    /// - Throws: `CeleryError` without one.
    public init(_ celery: Celery) throws {
        guard let store = celery.holdStore else {
            throw CeleryError.notRunning("flow control needs Redis as the result backend; set result_backend.url")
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
        try await set(text, FlowOverrides.pausePrefix + pause.id)
    }

    /// Ends a pause.
    ///
    /// - Parameter id: The pause's ID.
    /// - Returns: Whether there was one.
    @discardableResult
    public func resume(_ id: String) async throws -> Bool {
        guard try await pauses().contains(where: { $0.id == id }) else { return false }
        try await set(nil, FlowOverrides.pausePrefix + id)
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
        guard !(try FlowOverrides.settings(definition, of: task)).isEmpty else {
            throw CeleryError.notRunning(
                "the rules of \(task) must include concurrency, unique, debounce, throttle or fair"
            )
        }
        try await set(definition, FlowOverrides.taskPrefix + task)
    }

    /// Restores the rules of queues.yaml and of the task's type.
    ///
    /// - Returns: Whether anything was set.
    @discardableResult
    public func reset(_ task: String) async throws -> Bool {
        guard try await rules().contains(where: { $0.task == task }) else { return false }
        try await set(nil, FlowOverrides.taskPrefix + task)
        return true
    }

    /// The runtime rules, in order of precedence.
    public func rules() async throws -> [Rule] {
        FlowOverrides(try await store.entries()).rules.map { Rule(task: $0.pattern.text, definition: $0.definition) }
    }

    private func set(_ text: String?, _ name: String) async throws {
        try await store.setEntry(text, named: name)
    }

    // MARK: Parked tasks

    /// At most `limit` lines of each queue.
    package func lines(limit: Int = 500, where isWanted: (FlowLine) -> Bool = { _ in true }) async throws -> [Line] {
        var all: [Line] = []
        let configured = celery.configuration.catalogue.queues.map(\.name)
        let queues = Set(configured + (try await store.queuesWithParkedTasks()))
        for queue in queues.sorted() {
            var cursor = 0
            var lines = [(line: FlowLine, holdingQueue: Int)]()
            repeat {
                lines += try await store.lines(of: queue, from: &cursor, count: min(limit, 500))
            } while cursor != 0 && lines.count < limit

            for (line, holdingQueue) in lines.prefix(limit) where isWanted(line) {
                let name = ParkedMessage.holdingQueue(holdingQueue, of: queue)
                switch line {
                case .limit(let task, let key):
                    let running = try await store.taken(line)
                    all.append(Line(queue: queue, holdingQueue: name, task: task, key: key, running: running))
                case .rate(let task, let isDue):
                    all.append(.rate(of: task, isDue: isDue, queue: queue, holdingQueue: name))
                case .keyed(let keyed): all.append(try await describe(keyed, in: queue, holdingQueue: name))
                case .pause(let id): all.append(Line(queue: queue, holdingQueue: name, task: nil, key: id, running: 0))
                case .stray: break
                }
            }
        }
        return all
    }

    /// The holding queues whose tasks more workers would help.
    package func backlogs() async throws -> Set<String> {
        let keyed = try await lines(limit: HoldLimits.holdingQueues) { $0.keyed != nil }
        return Set(keyed.filter { $0.reason == .worker }.map(\.holdingQueue))
    }

    /// Finds out which of a keyed line's rules its tasks are waiting for.
    private func describe(_ keyed: KeyedLine, in queue: String, holdingQueue: String) async throws -> Line {
        let keys = [keyed.fair, keyed.throttle?.key, keyed.limit?.key].compactMap(\.self).filter { !$0.isEmpty }
        let key = OrderedSet(keys).joined(separator: ",")
        var line = Line(
            queue: queue,
            holdingQueue: holdingQueue,
            task: keyed.task ?? "",
            key: key,
            running: 0,
            reason: .worker
        )

        func refuses(_ resource: FlowLine) async throws -> Bool {
            try await store.throttling(of: KeyedLine.refusals(of: resource)) != nil
        }
        if let task = keyed.task, try await refuses(.rate(task: task)) { line.reason = .rate }
        if let slots = keyed.slots {
            line.running = try await store.taken(slots)
            if try await refuses(slots) { line.reason = .slot }
        }
        if let scope = keyed.throttle, let time = try await store.throttling(of: scope) {
            line.reason = .throttle
            line.pause = time > .zero ? (scope, time) : nil
        }
        return line
    }
}
