public import CeleryProtocol

/// Code that runs around sending tasks. Add it with ``Celery/use(_:)``, and implement only the methods that you need.
public protocol SendMiddleware: Sendable {
    /// Called for each task before it is encoded. You can change its headers, or throw to prevent sending.
    func prepare(_ task: inout OutgoingTask) throws

    /// Called around publishing one or more tasks. `next` returns when the broker has confirmed them.
    func send(_ tasks: [OutgoingTask], next: NextSend) async throws
}

extension SendMiddleware {
    public func prepare(_ task: inout OutgoingTask) throws {}

    public func send(_ tasks: [OutgoingTask], next: NextSend) async throws { try await next() }
}

// This is a struct because closure types differ with a module's concurrency settings. With a closure as `next`, a
// middleware's method could compile without satisfying the protocol, and would never be called.

/// Calls the next middleware, or publishes the tasks.
public struct NextSend: Sendable {
    let body: @Sendable () async throws -> Void

    public func callAsFunction() async throws { try await body() }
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

extension Celery {
    /// Adds middleware. The first one added is the outermost. Add it before the worker starts.
    public func use(_ middleware: some SendMiddleware) { self.middleware.append(middleware) }
}
