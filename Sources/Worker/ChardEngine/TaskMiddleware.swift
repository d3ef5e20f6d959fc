import CeleryProtocol

/// Middleware that also runs around Swift tasks, for example to report errors or to record metrics.
public protocol TaskMiddleware: SendMiddleware {
    /// Called around each attempt of a task. An error that you throw is handled like the task's own.
    func run(_ context: TaskContext, next: NextRun) async throws -> TaskValue
}

extension TaskMiddleware {
    public func run(_ context: TaskContext, next: NextRun) async throws -> TaskValue {
        try await next()
    }
}

/// Calls the next middleware, or the task.
public struct NextRun: Sendable {
    let chain: RunMiddleware
    let context: TaskContext
    let index: Int

    public func callAsFunction() async throws -> TaskValue { try await chain.run(context, from: index) }
}

/// The encoded return value of a task.
public struct TaskValue: Sendable {
    let json: [UInt8]

    init(json: [UInt8]) { self.json = json }

    public init(_ value: some Encodable & Sendable) throws { json = try CeleryEncoder().json(value) }

    public func decode<Value: Decodable>(as type: Value.Type) throws -> Value {
        try CeleryDecoder().decode(type, json: json)
    }
}
