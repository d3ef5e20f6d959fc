import NIOCore
import Synchronization

/// The part of a request that may be cut short: a long poll or a stream. Other work always finishes, even if the client
/// leaves, so that a task is never left half sent.
final class Waits: Sendable {
    private struct State {
        var isInterrupted = false
        var cancel: (@Sendable () -> Void)?
    }

    let executor: LoopExecutor
    private let state = Mutex(State())

    init(on executor: LoopExecutor) { self.executor = executor }

    /// Ends the current wait and all later ones.
    func interrupt() {
        let cancel = state.withLock { state in
            state.isInterrupted = true
            return state.cancel
        }
        cancel?()
    }

    /// Cancels `body` when the time is up or the wait is interrupted, and then returns nil.
    func run<Value: Sendable>(
        for limit: Duration?,
        _ body: @escaping @Sendable () async throws -> Value
    ) async throws -> Value? {
        let task = Task(executorPreference: executor, operation: body)
        let isInterrupted = state.withLock { state in
            state.cancel = { task.cancel() }
            return state.isInterrupted
        }
        if isInterrupted { task.cancel() }
        let timer = limit.map { executor.loop.scheduleTask(in: TimeAmount($0)) { task.cancel() } }
        defer { timer?.cancel() }
        do {
            return try await task.value
        } catch  where task.isCancelled {
            return nil
        }
    }
}
