import CeleryProtocol
import CeleryWorker
import ChardIO
import ChardMonitorModel
import OrderedCollections
import Synchronization

/// The tasks that workers have registered. Chard's workers describe them, and Celery's only name them.
///
/// A worker is asked when it appears or its code changes, and again when a page shows limits, which commands can
/// change.
final class TaskCatalog: Sendable {
    /// A worker's tasks by name. The value is nil for a task that the worker has only named.
    typealias Tasks = [String: TaskDescription?]

    private struct Reply {
        /// The worker's process and app version when it was asked.
        var code: String
        var asked: Double
        /// The worker's tasks, or nil until it has replied.
        var tasks: Tasks?
    }

    /// The contents of one reply to `registered`.
    private struct Registration {
        var tasks: Tasks = [:]
        /// The exception types in each task's `throws`.
        var expected: [String: [String]] = [:]
        var acksLate: [String: Bool] = [:]
    }

    private struct State {
        var replies: [String: Reply] = [:]
        /// The newest description of each name. It outlives the workers, because their tasks stay in the history.
        var newest: [String: TaskDescription] = [:]
        /// The exception types in each task's `throws`.
        var expected: [String: Set<String>] = [:]
        /// Each task's `acks_late`, which Celery's workers report too.
        var acksLate: [String: Bool] = [:]
    }

    private static let maxNames = 10_000
    /// A reply lists every task, so a large fleet is asked a part at a time.
    private static let maxWorkersAtOnce = 20
    /// Seconds until a worker that has not replied is asked again.
    private static let retryDelay = 10.0

    private let state = Mutex(State())
    private let refreshes = Remembered<Void>()
    private let workers: @Sendable () -> [WorkerStatus]
    private let ask: @Sendable ([String]) async throws -> CeleryMap

    /// - Parameter ask: Returns the replies of these workers to `registered`, by worker.
    init(
        workers: @escaping @Sendable () -> [WorkerStatus] = { [] },
        ask: @escaping @Sendable ([String]) async throws -> CeleryMap = { _ in [:] }
    ) {
        self.workers = workers
        self.ask = ask
    }

    convenience init(fleet: Fleet, inspector: Inspector) {
        self.init(workers: { fleet.workers }, ask: { try await inspector.registered(on: $0) })
    }

    /// The description of a task, or nil if no Chard worker has described it. Its `workers` is empty; see
    /// `workers(of:)`.
    ///
    /// - Parameter worker: The worker whose description is preferred, because workers may run different versions.
    func description(of name: String, on worker: String? = nil) -> TaskDescription? {
        state.withLock { state in
            if let worker, let own = state.replies[worker]?.tasks?[name] ?? nil { return own }
            return state.newest[name]
        }
    }

    /// Whether the exception type is in the task's `throws`.
    func isExpected(_ exception: String?, of name: String) -> Bool {
        state.withLock { $0.expected[name]?.contains(exception ?? "") ?? false }
    }

    /// Whether the broker delivers the task again if its worker dies. Nil if no worker has reported that.
    func acksLate(_ name: String) -> Bool? { state.withLock { $0.acksLate[name] } }

    var namesWithExpectedErrors: [String] { state.withLock { Array($0.expected.keys) } }

    /// The online workers that have registered the task.
    func workers(of name: String) -> [String] {
        state.withLock { state in
            state.replies.filter { _, reply in reply.tasks?.index(forKey: name) != nil }.keys.sorted()
        }
    }

    /// Whether a worker has registered the task, or nil if it has not replied.
    func isRegistered(_ name: String, on worker: String) -> Bool? {
        state.withLock { state in
            guard let tasks = state.replies[worker]?.tasks else { return nil }
            return tasks.index(forKey: name) != nil
        }
    }

    /// The tasks of all online workers, Celery's included.
    var names: [String] {
        var names: Set<String> = []
        state.withLock { state in
            for tasks in state.replies.values.compactMap(\.tasks) { names.formUnion(tasks.keys) }
        }
        return names.sorted()
    }

    /// Every description so far. Unlike `all`, this asks no worker.
    var descriptions: [TaskDescription] { state.withLock { Array($0.newest.values) } }

    /// The descriptions of the online workers' tasks, by name. It waits for replies if they are older than a few
    /// seconds.
    func all() async -> [TaskDescription] {
        try? await refreshes.value(age: .seconds(5)) { await self.update(askingAgain: true) }
        var workers: [String: [String]] = [:]
        for (worker, reply) in state.withLock({ $0.replies }) {
            for name in (reply.tasks ?? [:]).keys { workers[name, default: []].append(worker) }
        }
        return workers.sorted { $0.key < $1.key }.compactMap { name, workers in
            var task = description(of: name)
            task?.workers = workers.sorted()
            return task
        }
    }

    func run(_ monitor: Monitor) async throws {
        while true {
            if await update(askingAgain: false) { monitor.changes.announce(.workers) }
            try await monitor.celery.clock.sleep(for: .milliseconds(250))
        }
    }

    /// Asks the workers that are new, have changed their code, or have not replied yet.
    ///
    /// - Parameter askingAgain: Whether to ask those that have already replied as well.
    /// - Returns: Whether any worker has replied.
    @discardableResult
    func update(askingAgain: Bool, now: Double = WallClock.seconds) async -> Bool {
        let online = workers().filter(\.isAlive).map { (name: $0.name, code: "\($0.pid ?? 0) \($0.appVersion ?? "")") }
        let due = state.withLock { state in
            // Forget the replies of workers that are gone or run other code.
            let old = state.replies
            state.replies = [:]
            for (name, code) in online {
                state.replies[name] = old[name]?.code == code ? old[name] : Reply(code: code, asked: 0)
            }

            let candidates = state.replies.filter { _, reply in
                reply.tasks == nil ? now - reply.asked >= Self.retryDelay : askingAgain
            }
            let due = candidates.sorted { $0.value.asked < $1.value.asked }.prefix(Self.maxWorkersAtOnce).map(\.key)
            for name in due { state.replies[name]?.asked = now }
            return due
        }

        guard !due.isEmpty, let replies = try? await ask(due) else { return false }
        for (worker, reply) in replies { record(reply, from: worker) }
        return !replies.isEmpty
    }

    /// Records a reply to `registered`.
    func record(_ reply: CeleryValue, from worker: String) {
        guard let registration = Self.registration(in: reply) else { return }
        let tasks = registration.tasks
        state.withLock { state in
            for (name, isLate) in registration.acksLate
            where state.acksLate.count < Self.maxNames || state.acksLate[name] != nil {
                state.acksLate[name] = isLate
            }
            for (name, types) in registration.expected where state.expected.count < Self.maxNames {
                state.expected[name] = types.isEmpty ? nil : Set(types.prefix(5000))
            }

            // Workers with the same tasks share one copy.
            let same = state.replies.values.lazy.compactMap(\.tasks).first { $0 == tasks }
            state.replies[worker, default: Reply(code: "", asked: 0)].tasks = same ?? tasks
            for case let (name, task?) in tasks where state.newest.count < Self.maxNames || state.newest[name] != nil {
                state.newest[name] = task
            }
        }
    }

    /// Reads the descriptions from a Chard worker, or the lines from a Celery worker. Returns nil for any other reply.
    private static func registration(in reply: CeleryValue) -> Registration? {
        var registration = Registration()
        if let described = reply["tasks"]?.mapValue {
            for (name, task) in described.prefix(maxNames) where name.utf8.count <= 255 {
                let description = task.mapValue.map { TaskDescription(name: name, reply: $0) }
                registration.tasks.updateValue(description, forKey: name)
                registration.expected[name] = task["throws"]?.arrayValue?.compactMap(\.stringValue)
                registration.acksLate[name] = task["options"]?["acks_late"]?.boolValue
            }
        } else {
            guard let entries = reply.arrayValue else { return nil }
            let lines = entries.prefix(maxNames).compactMap(\.stringValue).compactMap(RegisteredLine.init)
            for line in lines where line.name.utf8.count <= 255 {
                registration.tasks.updateValue(nil, forKey: line.name)
                registration.expected[line.name] = line.classes
                registration.acksLate[line.name] = line.acksLate
            }
        }
        return registration
    }
}
