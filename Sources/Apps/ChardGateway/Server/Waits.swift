import CeleryWorker
import NIOCore
import Synchronization

/// Runs the parts of one request that may be cut short: its long polls and its stream.
///
/// Other work always finishes, even if the client leaves, so that a task is never left half sent.
final class Waits: Sendable {
    private struct State {
        var isInterrupted = false
        /// Why the request's credentials are no longer valid.
        var denial: Problem?
        /// Cancels the current wait.
        var cancel: (@Sendable () -> Void)?
    }

    /// How often the credentials of a waiting request are checked again.
    private static let checkInterval = TimeAmount.seconds(3)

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
    ///
    /// - Throws: A 401 `Problem` soon after the request's key is revoked or its token expires.
    func run<Value: Sendable>(
        for limit: Duration?,
        of head: RequestHead,
        access: Access,
        _ body: @escaping @Sendable () async throws -> Value
    ) async throws -> Value? {
        let task = Task(executorPreference: executor, operation: body)
        let isInterrupted = state.withLock { state in
            state.cancel = { task.cancel() }
            return state.isInterrupted
        }
        if isInterrupted { task.cancel() }

        let timer = limit.map { limit in
            executor.loop.scheduleTask(in: TimeAmount(limit)) { task.cancel() }
        }
        let checks = checkCredentials(of: head, access: access, cancelling: task)
        defer {
            timer?.cancel()
            checks.cancel()
        }

        let outcome = await task.result
        if let denial = state.withLock({ $0.denial }) { throw denial }
        do {
            return try outcome.get()
        } catch  where task.isCancelled {
            return nil
        }
    }

    /// Checks the request's credentials repeatedly, and cancels the task when they are no longer valid.
    private func checkCredentials<Value>(
        of head: RequestHead,
        access: Access,
        cancelling task: Task<Value, any Error>
    ) -> RepeatedTask {
        let interval = Self.checkInterval
        return executor.loop.scheduleRepeatedTask(initialDelay: interval, delay: interval) { _ in
            access.clock.spawn {
                guard let denial = await access.credentialFailure(of: head) else { return }
                self.state.withLock { $0.denial = denial }
                task.cancel()
            }
        }
    }
}
