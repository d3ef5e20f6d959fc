public import CeleryWorker
import ChardMemory

/// Runs tasks in a test, or a small script, as a worker would, without RabbitMQ or Redis.
///
///     let worker = try TestWorker { celery in celery.register(Add.self) }
///     #expect(try await worker.run(Add(x: 1, y: 2)) == 3)
///
/// Arguments, results, errors, retries and child tasks are encoded and decoded as on the wire. Countdowns and retry
/// delays take no time.
public final class TestWorker: Sendable {
    private let worker: MemoryWorker

    /// Creates a worker with its own broker and result backend in memory.
    ///
    /// - Parameters:
    ///   - configuration: The settings. No server is contacted.
    ///   - logger: Gets the worker's log, which is discarded by default.
    ///   - flowControl: Whether concurrency limits, unique tasks, debouncing and pauses apply.
    ///   - register: Registers the tasks; the same function serves your program.
    public init(
        _ configuration: WorkerConfiguration = WorkerConfiguration(),
        logger: Logger = Logger(label: "chard.testing") { _ in SwiftLogNoOpLogHandler() },
        flowControl: Bool = false,
        register: (Celery) throws -> Void
    ) throws {
        worker = try MemoryWorker(configuration, logger: logger, flowControl: flowControl)
        try register(worker.celery)
    }

    /// A client that sends to this worker. Its tasks appear in `waiting`.
    public var celery: Celery { worker.celery }

    /// The tasks that were sent and have not run, including retries, oldest first.
    public var waiting: [SentTask] { worker.waiting.compactMap(SentTask.init) }

    // MARK: With retries

    /// Runs a task with all its retries, and returns what its sender gets.
    ///
    /// - Throws: `TaskFailure`, as its sender sees it.
    public func run<T: CeleryTask>(
        _ task: T,
        _ options: SendOptions = SendOptions()
    ) async throws -> T.Output where T.Output: Decodable {
        let id = try await celery.send(task, options).id
        return try CeleryDecoder().decode(T.Output.self, from: try await value(of: id))
    }

    /// Runs a task that returns nothing, with all its retries.
    public func run<T: CeleryTask>(_ task: T, _ options: SendOptions = SendOptions()) async throws
    where T.Output == Void {
        _ = try await value(of: try await celery.send(task, options).id)
    }

    /// Runs a task as another program calls it: by its name, with the arguments of its message.
    public func run(
        _ name: String,
        args: [CeleryValue] = [],
        kwargs: CeleryMap = [:],
        _ options: SendOptions = SendOptions()
    ) async throws -> CeleryValue {
        try await value(of: try await celery.send(name, args: args, kwargs: kwargs, options).id)
    }

    /// Runs a task by its name, with any `Encodable` values as its arguments.
    @_disfavoredOverload
    public func run(
        _ name: String,
        args: [Any] = [],
        kwargs: [some StringProtocol: Any] = [String: Any](),
        _ options: SendOptions = SendOptions()
    ) async throws -> CeleryValue {
        let args = try args.map(CeleryValue.init(converting:))
        return try await run(name, args: args, kwargs: CeleryMap(converting: kwargs), options)
    }

    /// Runs a chain, a group or a chord, and returns its value. A group's value is the list of its members' values.
    ///
    /// - Throws: `TaskFailure`, as its sender sees it.
    public func run(_ signature: Signature) async throws -> CeleryValue {
        try await value(of: try await celery.send(signature))
    }

    /// Runs all waiting tasks, and those that they send, in the order in which they are due.
    ///
    /// - Returns: The attempts that ran. Read the results of dropped duplicates with `celery.result(id)`.
    @discardableResult
    public func runWaiting() async throws -> [Attempt] {
        var attempts: [Attempt] = []
        while let next = nextRunnable {
            let running = try RunningAttempt(next, worker)
            if await running.hasRun { attempts.append(try await running.end) }
        }
        return attempts
    }

    /// The message that is due first, among those that do not wait for an unavailable server.
    private var nextRunnable: MemoryQueues.Entry? {
        worker.waiting.filter { worker.missingServer(of: $0) == nil }.min { $0.due < $1.due }
    }

    /// Runs the registered tasks that wait without a delay, and those that they send, with their retries.
    ///
    /// - Throws: `TaskFailure` for the first that fails.
    package func runFollowingTasks() async throws {
        while let next = waiting.first(where: { $0.delay == .zero && celery.knows($0.name) }) {
            _ = try await value(of: next.id, roots: [next.message.rootID ?? next.id])
        }
    }

    /// Runs what leads to a workflow's result, and returns that result.
    ///
    /// - Parameter outer: The tasks before the group that the result is a member of.
    func value(of result: CanvasResult, after outer: Set<String> = []) async throws -> CeleryValue {
        let roots = outer.union(Self.tasks(leadingTo: result))
        guard let children = result.children else { return try await value(of: result.id, roots: roots) }

        var values: [CeleryValue] = []
        for child in children { values.append(try await value(of: child, after: roots)) }
        return .array(values)
    }

    /// Returns the IDs of a result's task, its parents, and the members of their groups.
    private static func tasks(leadingTo result: CanvasResult) -> [String] {
        var ids: [String] = []
        for step in [result] + result.parents {
            ids.append(step.id)
            ids += (step.children ?? []).flatMap(tasks(leadingTo:))
        }
        return ids
    }

    private func value(of id: String) async throws -> CeleryValue { try await value(of: id, roots: [id]) }

    /// Runs a task with its retries, and before it whatever leads to it.
    ///
    /// - Parameter roots: The first tasks of the workflows whose messages may lead to it.
    private func value(of id: String, roots: Set<String>) async throws -> CeleryValue {
        // The failure of an earlier task is thrown only if the wanted task never gets a result.
        var latestFailure: TaskFailure?
        while let next = worker.next(leadingTo: id, roots: roots) {
            try requireServers(of: next, wantedID: id)

            let attempt = try await RunningAttempt(next, worker).end
            let failure = TaskFailure(of: attempt)
            if attempt.id == id {
                if case .succeeded(let value) = attempt.ending { return value }
                if case .failed = attempt.ending, let failure { throw failure }
            }
            latestFailure = failure ?? latestFailure
        }
        if let latestFailure { throw latestFailure }
        return try storedValue(of: id)
    }

    /// Throws if a message waits for an unavailable server, because it would be retried forever.
    private func requireServers(of entry: MemoryQueues.Entry, wantedID: String) throws {
        guard let server = worker.missingServer(of: entry) else { return }
        let cause = ExceptionRecord.builtin("ConnectionError", "the task waits for \(server) to become available")
        throw TaskFailure(id: entry.task?.id ?? wantedID, state: .retry, exception: cause)
    }

    /// Returns the result of a task that has ended earlier, or as the duplicate of another.
    private func storedValue(of id: String) throws -> CeleryValue {
        switch try Attempt.Ending(worker.finalState(of: id)) {
        case .succeeded(let value): return value
        case .failed(let exception):
            throw TaskFailure(id: id, state: worker.finalState(of: id)?.status ?? .failure, exception: exception)
        default: throw TaskFailure.neverRun(id)
        }
    }

    // MARK: One attempt

    /// Runs one attempt of a task, as if it had been retried `retries` times.
    ///
    /// - Throws: An error if it cannot be sent, is not registered, or shares its name with another task.
    public func attempt<T: CeleryTask>(
        _ task: T,
        _ options: SendOptions = SendOptions(),
        retries: Int = 0
    ) async throws -> Attempt {
        try await begin(task, options, retries: retries).end
    }

    /// Runs one attempt of a task by its name, as another program calls it. See `attempt(_:_:retries:)`.
    public func attempt(
        _ name: String,
        args: [CeleryValue] = [],
        kwargs: CeleryMap = [:],
        _ options: SendOptions = SendOptions(),
        retries: Int = 0
    ) async throws -> Attempt {
        let id = try await celery.send(name, args: args, kwargs: kwargs, options.after(retries)).id
        return try await begin(id).end
    }

    /// Runs one attempt of the waiting task or retry with this ID.
    public func attempt(id: String) async throws -> Attempt { try await begin(id).end }

    /// Starts one attempt of a task. Use the result to advance its clock.
    public func begin<T: CeleryTask>(
        _ task: T,
        _ options: SendOptions = SendOptions(),
        retries: Int = 0
    ) async throws -> RunningAttempt {
        try begin(try await celery.send(task, options.after(retries)).id)
    }

    private func begin(_ id: String) throws -> RunningAttempt {
        guard let waiting = worker.waiting(id) else { throw TaskFailure.neverRun(id) }
        return try RunningAttempt(waiting, worker)
    }
}

extension SendOptions {
    /// Returns the options of a message that has been retried this often.
    fileprivate func after(_ retries: Int) -> SendOptions {
        guard retries > 0 else { return self }
        var options = self
        options.headers["retries"] = .int(retries)
        return options
    }
}

extension TaskFailure {
    /// The failure that the sender of an attempt's task sees. Returns nil if the task has succeeded or goes on.
    fileprivate init?(of attempt: Attempt) {
        switch attempt.ending {
        case .succeeded, .retry, .replaced, .interrupted:
            return nil
        case .failed(let exception):
            self.init(id: attempt.id, state: .failure, exception: exception)
        case .rejected(let rejected):
            let exception = ExceptionRecord.reject(reason: rejected.reason, requeue: rejected.requeue)
            self.init(id: attempt.id, state: .failure, exception: exception)
        case .ignored:
            self.init(id: attempt.id, state: .pending)
        }
    }

    fileprivate static func neverRun(_ id: String) -> TaskFailure {
        let text =
            """
            no queued message leads to this task; check that the preceding tasks are registered and that nothing \
            blocks it
            """
        return TaskFailure(id: id, state: .pending, exception: .runtimeError(text))
    }
}
