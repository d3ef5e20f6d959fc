import CeleryProtocol
import Synchronization

/// The send middleware that a program has registered, in the order of registration.
package final class MiddlewareList: Sendable {
    private let all = Mutex<[any SendMiddleware]>([])

    func append(_ middleware: any SendMiddleware) { all.withLock { $0.append(middleware) } }

    /// A snapshot of the middleware, or nil if there is none.
    package var chain: MiddlewareChain? { all.withLock { $0.isEmpty ? nil : MiddlewareChain($0) } }
}

/// Calls middleware from the outermost to the innermost.
package final class MiddlewareChain: Sendable {
    package let all: [any SendMiddleware]

    fileprivate init(_ all: [any SendMiddleware]) { self.all = all }

    /// Lets each middleware change a task's headers, and copies them back into the draft.
    func prepare(_ draft: inout TaskMessage.Draft, queue: String) throws -> OutgoingTask {
        var task = OutgoingTask(id: draft.id, name: draft.task, queue: queue, headers: draft.headers)
        for middleware in all { try middleware.prepare(&task) }
        draft.headers = task.headers
        return task
    }

    /// Prepares the drafts, and runs `publish` inside all middleware.
    func send(
        _ drafts: [TaskMessage.Draft],
        to queues: [String],
        _ publish: @escaping @Sendable ([TaskMessage.Draft]) async throws -> [String]
    ) async throws -> [String] {
        var drafts = drafts
        let tasks = try drafts.indices.map { try prepare(&drafts[$0], queue: queues[$0]) }
        return try await send(tasks) { [drafts] in try await publish(drafts) }
    }

    /// Runs `publish` inside all middleware. Throws if the tasks were not published, even if middleware hid the error
    /// (G1).
    func send<Value: Sendable>(
        _ tasks: [OutgoingTask],
        _ publish: @escaping @Sendable () async throws -> Value
    ) async throws -> Value {
        let sent = Mutex<Value?>(nil)
        let innermost = NextSend {
            let value = try await publish()
            sent.withLock { $0 = value }
        }
        let outermost = all.reversed().reduce(innermost) { next, middleware in
            NextSend { try await middleware.send(tasks, next: next) }
        }
        try await outermost()

        guard let value = sent.withLock({ $0 }) else {
            throw CeleryError.notRunning("the tasks were not sent: middleware must call next, and rethrow its error")
        }
        return value
    }
}
