public import CeleryProtocol
import OrderedCollections

/// Code that runs around sending and running Swift tasks, for example to report errors or to record metrics.
///
/// Add it with ``Celery/use(_:)``. Implement only the methods that you need.
public protocol TaskMiddleware: Sendable {
    /// Called for each task before it is encoded. You can change its headers, or throw to prevent sending.
    func prepare(_ task: inout OutgoingTask) throws

    /// Called around publishing one or more tasks. `next` returns when the broker has confirmed them.
    func send(_ tasks: [OutgoingTask], next: NextSend) async throws

    /// Called around each attempt of a task. An error that you throw is handled like the task's own.
    func run(_ context: TaskContext, next: NextRun) async throws -> TaskValue
}

extension TaskMiddleware {
    public func prepare(_ task: inout OutgoingTask) throws {}

    public func send(_ tasks: [OutgoingTask], next: NextSend) async throws { try await next() }

    public func run(_ context: TaskContext, next: NextRun) async throws -> TaskValue {
        try await next()
    }
}

// These are not closure types, because those differ with the concurrency settings of a module. A method with another closure
// type would compile and never be called.

/// Calls the next middleware, or publishes the tasks.
public struct NextSend: Sendable {
    let body: @Sendable () async throws -> Void

    public func callAsFunction() async throws { try await body() }
}

/// Calls the next middleware, or the task.
public struct NextRun: Sendable {
    let chain: MiddlewareChain
    let context: TaskContext
    let index: Int

    public func callAsFunction() async throws -> TaskValue { try await chain.run(context, from: index) }
}

/// A task that is about to be sent.
public struct OutgoingTask: Sendable {
    public let id: String
    public let name: String
    /// The queue, or the routing key if the task goes through an exchange.
    public let queue: String
    /// Custom headers. The task reads them with `context.message.header(_:)`.
    public var headers: CeleryMap
}

/// The encoded return value of a task.
public struct TaskValue: Sendable {
    let json: [UInt8]

    init(json: [UInt8]) { self.json = json }

    public init(_ value: some Encodable & Sendable) throws { json = try CeleryEncoder().json(value) }

    public func decode<Value: Decodable>(as type: Value.Type) throws -> Value { try CeleryDecoder().decode(type, json: json) }
}

extension Celery {
    /// Adds middleware. The first one added is the outermost. Add it before the worker starts.
    public func use(_ middleware: some TaskMiddleware) { self.middleware.append(middleware) }
}
