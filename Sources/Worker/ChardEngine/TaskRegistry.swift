import CeleryProtocol
import Synchronization

/// The tasks that a process can run, by name.
package final class TaskRegistry: Sendable {
    private let tasks = Mutex<[String: RegisteredTask]>([:])
    private let conflicts = Mutex<[String]>([])
    private let directory: TaskDirectory

    init(_ directory: TaskDirectory = TaskDirectory()) { self.directory = directory }

    /// Adds a task; of two with one name the later one counts.
    func register(_ task: RegisteredTask) {
        directory.add(task.name, options: task.options, parameterNames: task.parameterNames, defaults: task.python?.defaults ?? [:])
        let former = tasks.withLock { tasks in
            defer { tasks[task.name] = task }
            return tasks[task.name]
        }
        guard let own = task.type, let other = former?.type, own != other else { return }
        let names = (String(reflecting: other), String(reflecting: own))
        conflicts.withLock { $0.append("\(names.0) and \(names.1) are both named \(task.name); rename one of them") }
    }

    /// Says which types of tasks have one name, so that one of them would never run.
    package func check() throws(CeleryError) {
        if let conflict = conflicts.withLock({ $0.first }) {
            throw CeleryError.notRunning("starting a worker: \(conflict)")
        }
    }

    package var all: [RegisteredTask] { tasks.withLock { Array($0.values) } }

    package subscript(name: String) -> RegisteredTask? { tasks.withLock { $0[name] } }
}

/// A task with its body, freed from its type.
package final class RegisteredTask: Sendable {
    /// Binds the arguments, runs the body, and returns its value as JSON text.
    typealias Body = @Sendable (TaskContext) async throws -> [UInt8]

    package let name: String
    /// The Swift type; nil for tasks that have none. Not its name, which takes a third of a millisecond to find out.
    let type: Any.Type?
    package let options: TaskOptions
    let body: Body
    /// Returns the service that a message's task calls first. See ``ServerNeeds``.
    let firstService: (@Sendable (TaskMessage) async -> String?)?
    /// Whether `firstService` is set, which is cheaper to read.
    let callsServer: Bool
    /// How many arguments it takes.
    let parameters: ParameterCount
    /// Their names, as far as they are known.
    package let parameterNames: [String]
    /// Nil unless it is a task of the Python app.
    package let python: PythonTask?
    /// How many runs of it were accepted by this process, in whatever queue.
    package let acceptedCount = Atomic<Int>(0)
    package let runtimes = RuntimeHistogram()
    let usage = TaskUsageTotals()

    init(
        name: String,
        type: Any.Type? = nil,
        options: TaskOptions,
        parameters: ParameterCount = .any,
        parameterNames: [String] = [],
        python: PythonTask? = nil,
        firstService: (@Sendable (TaskMessage) async -> String?)? = nil,
        body: @escaping Body
    ) {
        self.name = name
        self.type = type
        self.options = options
        self.parameters = parameters
        self.parameterNames = parameterNames
        self.python = python
        self.firstService = firstService
        callsServer = firstService != nil
        self.body = body
    }

    /// With the name, the options and the parameters of a type.
    private convenience init<T: CeleryTask>(of type: T.Type, body: @escaping Body) {
        let names = ParameterNames.of(T.self, style: T.parameterStyle)
        self.init(
            name: T.name,
            type: type,
            options: T.options,
            parameters: ParameterCount(names),
            parameterNames: names ?? [],
            body: body
        )
    }

    /// One that runs itself: a closure less between it and its worker.
    convenience init<T: RunnableTask>(runnable type: T.Type) where T.Output: Encodable {
        self.init(of: type) { context in
            let task = try T.bind(context.arguments)
            return try CeleryEncoder().json(try await task.run(context))
        }
    }

    convenience init<T: CeleryTask>(_ type: T.Type, run: @escaping @Sendable (T, TaskContext) async throws -> T.Output)
    where T.Output: Encodable {
        self.init(type, returning: T.Output.self, run: run)
    }

    convenience init<T: CeleryTask, Value: Encodable & Sendable>(
        _ type: T.Type,
        returning: Value.Type,
        run: @escaping @Sendable (T, TaskContext) async throws -> Value
    ) {
        self.init(of: type) { context in
            let task = try T.bind(context.arguments)
            return try CeleryEncoder().json(try await run(task, context))
        }
    }

    convenience init<T: CeleryTask>(_ type: T.Type, run: @escaping @Sendable (T, TaskContext) async throws -> Void)
    where T.Output == Void {
        let null = [UInt8]("null".utf8)
        self.init(of: type) { context in
            let task = try T.bind(context.arguments)
            try await run(task, context)
            return null
        }
    }
}
