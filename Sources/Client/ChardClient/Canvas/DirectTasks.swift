import CeleryProtocol
import Synchronization

/// Callbacks that need no message, because their handler is in this process.
final class DirectTasks: Sendable {
    typealias Handler = @Sendable ([CeleryValue]) async throws -> Void

    private let handlers = Mutex<[String: Handler]>([:])
    /// Lets `handOver` skip the lock in the usual case, in which no handler is registered.
    private let hasHandlers = Atomic(false)

    subscript(task: String) -> Handler? {
        get { handlers.withLock { $0[task] } }
        set {
            handlers.withLock { $0[task] = newValue }
            hasHandlers.store(true, ordering: .relaxed)
        }
    }

    /// Calls the local handlers, and returns the signatures that must be sent.
    func handOver(_ signatures: [Signature]) async -> [Signature] {
        guard hasHandlers.load(ordering: .relaxed) else { return signatures }
        var remaining: [Signature] = []
        for signature in signatures {
            guard let handler = self[signature.task], signature.kwargs.isEmpty else {
                remaining.append(signature)
                continue
            }
            do {
                try await handler(signature.args)
            } catch {
                remaining.append(signature)
            }
        }
        return remaining
    }
}

extension Celery {
    /// Handles a task's callbacks in this process, instead of sending them.
    ///
    /// - Parameters:
    ///   - task: The task's name. Other workers still send the task as a message.
    ///   - handler: Receives the arguments, and returns when the work is done. If it throws, the task is sent instead.
    package func take(_ task: String, _ handler: @escaping @Sendable ([CeleryValue]) async throws -> Void) {
        directTasks[task] = handler
    }
}
