import CeleryProtocol
import Synchronization

/// Callbacks that need no message, because whoever takes them is in this process.
final class DirectTasks: Sendable {
    typealias Taker = @Sendable ([CeleryValue]) async throws -> Void

    private let takers = Mutex<[String: Taker]>([:])
    private let hasAny = Atomic(false)

    subscript(task: String) -> Taker? {
        get { takers.withLock { $0[task] } }
        set {
            takers.withLock { $0[task] = newValue }
            hasAny.store(true, ordering: .relaxed)
        }
    }

    /// Hands over what can be, and returns what must be sent.
    func handOver(_ signatures: [Signature]) async -> [Signature] {
        guard hasAny.load(ordering: .relaxed) else { return signatures }
        var rest: [Signature] = []
        for signature in signatures {
            guard let taker = self[signature.task], signature.kwargs.isEmpty else {
                rest.append(signature)
                continue
            }
            do { try await taker(signature.args) } catch { rest.append(signature) }
        }
        return rest
    }
}

extension Celery {
    /// Lets callbacks to a task be taken in this process, when it is a worker that would send them.
    ///
    /// - Parameters:
    ///   - task: The name of the task, which other workers send as always.
    ///   - take: Gets its arguments. It must be done when it returns; when it throws, the task is sent after all.
    package func take(_ task: String, _ take: @escaping @Sendable ([CeleryValue]) async throws -> Void) {
        directTasks[task] = take
    }
}
