import CeleryProtocol
import ChardRedis
import ChardStores
import OrderedCollections
import Synchronization

/// One call of `once`, from Swift or from Python. It updates the ledger, and renews the step while it runs.
final class StepAttempt: Sendable {
    private struct State {
        var renewal: Task<Void, Never>?
        /// The interrupted run that the last `begin` has found.
        var doubted: String?
        var hasBegun = false
    }

    private let ledger: any OnceLedger
    private let step: OnceStep
    /// Before the scope has narrowed it.
    private let taskOwner: StepOwner
    private let state = Mutex(State())

    init(_ name: String, lifetime: Duration, scope: OnceScope, in context: TaskContext) throws(OnceError) {
        guard let results = context.services.results else {
            throw .notAvailable("they need Redis as the result backend; set result_backend.url")
        }
        guard PoolMembership.current == nil else {
            throw .notAvailable("they are not supported with pool: processes; run the task on the worker's threads")
        }
        let lifetime = min(max(lifetime, .milliseconds(1)), .seconds(1_000_000_000))
        var step = OnceStep(name: name, token: TaskID.make(), lifetime: lifetime)
        taskOwner = StepOwner(header: context.message.header)
        step.owner = taskOwner.within(scope)
        step.task = (context.message.name, context.id)
        self.step = step
        ledger = results.onceLedger
        context.run.state.withLock { $0.rare.writes.leaveFormerNumbering() }
    }

    /// - Parameter hadNoEffect: Whether a check has shown that the interrupted run of the last call had no effect.
    func begin(hadNoEffect: Bool = false) async throws -> OnceState {
        let (doubted, hasBegun) = state.withLock { ($0.doubted, exchange(&$0.hasBegun, with: true)) }
        if !hasBegun, !taskOwner.headers.isEmpty {
            let lifetime = max(step.lifetime, OnceStep.defaultLifetime)
            try await repeatingIfLost { try await ledger.remember(taskOwner, ofTask: step.task.id, for: lifetime) }
        }
        let found: OnceState
        do {
            found = try await repeatingIfLost { try await ledger.begin(step, takingOver: hadNoEffect ? doubted : nil) }
        } catch {
            // Redis may have recorded the start.
            await leave()
            throw error
        }
        switch found {
        case .inDoubt(let token): state.withLock { $0.doubted = token }
        case .mayRun:
            let renewal = Task { [ledger, step] in
                while (try? await Task.sleep(for: .seconds(3))) != nil { try? await ledger.renew(step) }
            }
            state.withLock { $0.renewal = renewal }
        case .done, .isRunning: break
        }
        return found
    }

    /// Outlasts a short outage of Redis, because the step has taken effect.
    ///
    /// - Parameter answer: Empty if the result cannot be stored.
    /// - Returns: The first answer that was stored.
    func finish(_ answer: [UInt8]) async throws -> [UInt8] {
        defer { stopRenewing() }
        return try await Task { [ledger, step] in
            for pause in [0.1, 0.5, 1, 2, 4, 8] {
                do { return try await ledger.finish(step, answer: answer) } catch {
                    try? await Task.sleep(for: .seconds(pause))
                }
            }
            return try await ledger.finish(step, answer: answer)
        }.value
    }

    /// The step had no effect. Like `doubt`, it runs in a task of its own, because the caller's may be cancelled.
    func leave() async {
        stopRenewing()
        await Task { [ledger, step] in try? await ledger.leave(step) }.value
    }

    /// - Parameter cause: The name of an error's type. Its text could contain secrets.
    func doubt(cause: String?) async {
        stopRenewing()
        let reason = cause.map { "it ended with \($0)" } ?? "its task was stopped"
        await Task { [ledger, step] in try? await ledger.doubt(step, reason: reason) }.value
    }

    /// A request that meets a restart of Redis waits for the new connection, like one that is sent a moment later.
    private func repeatingIfLost<Value>(_ request: () async throws -> Value) async throws -> Value {
        for _ in 0..<3 {
            do { return try await request() } catch RedisError.lost {}
        }
        return try await request()
    }

    private func stopRenewing() { state.withLock { $0.renewal.take() }?.cancel() }
}

extension TaskServices {
    /// An operator may retry a failed task in the monitor, which does not know its headers.
    func rememberOwner(of run: TaskRun, after outcome: Outcome) {
        guard !outcome.isSuccess, outcome.retryDelay == nil, !outcome.returnsMessage, let results else { return }
        let owner = StepOwner(header: run.message.header)
        guard !owner.headers.isEmpty else { return }
        clock.spawn {
            try? await results.onceLedger.remember(owner, ofTask: run.message.id, for: OnceStep.defaultLifetime)
        }
    }
}
