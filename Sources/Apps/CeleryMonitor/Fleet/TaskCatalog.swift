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

    /// What a worker runs. Its tasks can change only when this does.
    private struct Deployment: Equatable {
        var pid: Int
        var appVersion: String

        /// A value that the worker has not reported is zero or empty.
        init(of worker: WorkerStatus) {
            pid = worker.pid ?? 0
            appVersion = worker.appVersion ?? ""
        }
    }

    private struct Reply {
        /// What the worker ran when it was asked, or nil if it has replied without being asked.
        var deployment: Deployment?
        /// When the worker was last asked, in seconds since 1970.
        var asked = 0.0
        /// The worker's tasks, or nil until it has replied.
        var tasks: Tasks?
    }

    private struct State {
        var replies: [String: Reply] = [:]
        /// The newest description of each name. It outlives the workers, because their tasks stay in the history.
        var newest: [String: TaskDescription] = [:]
        /// The exception types in each task's `throws`.
        var expected: [String: Set<String>] = [:]
        /// Each task's `acks_late`, which Celery's workers report too.
        var acksLate: [String: Bool] = [:]

        /// Forgets the replies of workers that are gone or run other code.
        mutating func keepReplies(of online: [WorkerStatus]) {
            let old = exchange(&replies, with: [:])
            for worker in online {
                let deployment = Deployment(of: worker)
                let isSame = old[worker.name]?.deployment == deployment
                replies[worker.name] = isSame ? old[worker.name] : Reply(deployment: deployment)
            }
        }

        /// Picks the workers to ask, those that were asked longest ago first, and records that they are being asked.
        mutating func claimDueWorkers(askingAgain: Bool, now: Double) -> [String] {
            let candidates = replies.filter { _, reply in
                reply.tasks == nil ? now - reply.asked >= retryDelay : askingAgain
            }
            let due = candidates.sorted { $0.value.asked < $1.value.asked }.prefix(maxWorkersAtOnce).map(\.key)
            for name in due { replies[name]?.asked = now }
            return due
        }

        mutating func add(_ registration: TaskRegistration, from worker: String) {
            for (name, isLate) in registration.acksLate where acksLate.count < maxNames || acksLate[name] != nil {
                acksLate[name] = isLate
            }
            for (name, types) in registration.expected where expected.count < maxNames {
                expected[name] = types.isEmpty ? nil : Set(types.prefix(maxExpectedTypes))
            }

            // Workers with the same tasks share one copy.
            let tasks = registration.tasks
            let same = replies.values.lazy.compactMap(\.tasks).first { $0 == tasks }
            replies[worker, default: Reply()].tasks = same ?? tasks
            for case let (name, task?) in tasks where newest.count < maxNames || newest[name] != nil {
                newest[name] = task
            }
        }
    }

    private static let maxNames = TaskRegistration.maxNames
    private static let maxExpectedTypes = 5000
    /// How often the catalog looks for workers that are due.
    private static let interval = Duration.milliseconds(250)
    /// The age up to which `all()` uses the replies that it has.
    private static let maxReplyAge = Duration.seconds(5)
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
        try? await refreshes.value(age: Self.maxReplyAge) { await self.update(askingAgain: true) }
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
            try await monitor.celery.clock.sleep(for: Self.interval)
        }
    }

    /// Asks the workers that are new, have changed their code, or have not replied yet.
    ///
    /// - Parameter askingAgain: Whether to ask those that have already replied as well.
    /// - Returns: Whether any worker has replied.
    @discardableResult
    func update(askingAgain: Bool, now: Double = WallClock.seconds) async -> Bool {
        let online = workers().filter(\.isAlive)
        let due = state.withLock { state in
            state.keepReplies(of: online)
            return state.claimDueWorkers(askingAgain: askingAgain, now: now)
        }

        guard !due.isEmpty, let replies = try? await ask(due) else { return false }
        for (worker, reply) in replies { record(reply, from: worker) }
        return !replies.isEmpty
    }

    /// Records a reply to `registered`.
    func record(_ reply: CeleryValue, from worker: String) {
        guard let registration = TaskRegistration(reply: reply) else { return }
        state.withLock { $0.add(registration, from: worker) }
    }
}
