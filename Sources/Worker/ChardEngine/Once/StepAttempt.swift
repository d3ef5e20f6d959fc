import CeleryProtocol
import ChardRedis
import ChardStores
import OrderedCollections
import Synchronization

/// One call of `once`, from Swift or from Python. It updates the ledger, and renews the step while it runs.
final class StepAttempt: Sendable {
    private struct State {
        var renewal: Task<Void, Never>?
        /// The token of the interrupted run that the last `begin` has found.
        var doubtedToken: String?
        var hasBegun = false
    }

    private static let renewalInterval = Duration.seconds(3)
    /// The range to which the time is limited for which a step is remembered.
    private static let lifetimes = Duration.milliseconds(1)...Duration.seconds(1_000_000_000)
    /// How often a request is repeated after a lost connection.
    private static let maxRepeats = 3
    /// The seconds between the attempts to store a step's result.
    private static let finishRetryDelays = [0.1, 0.5, 1, 2, 4, 8]

    private let ledger: any OnceLedger
    private let step: OnceStep
    /// The task's owner, before the step's scope has narrowed it.
    private let taskOwner: StepOwner
    private let state = Mutex(State())

    init(_ name: String, lifetime: Duration, scope: OnceScope, in context: TaskContext) throws(OnceError) {
        guard let results = context.services.celery.taskStore else {
            throw .notAvailable("they need Redis; set result_backend.url")
        }
        guard PoolMembership.current == nil else {
            throw .notAvailable("they are not supported with pool: processes; run the task on the worker's threads")
        }
        let lifetime = min(max(lifetime, Self.lifetimes.lowerBound), Self.lifetimes.upperBound)
        var step = OnceStep(name: name, token: TaskID.make(), lifetime: lifetime)
        taskOwner = StepOwner(header: context.message.header)
        step.owner = taskOwner.within(scope)
        step.task = (context.message.name, context.id)
        self.step = step
        ledger = results.onceLedger
        context.run.state.withLock { $0.rare.writes.leaveFormerNumbering() }
    }

    /// Tries to begin the step, and returns its state. If that is `mayRun`, the step is renewed until it ends.
    ///
    /// - Parameter hadNoEffect: Whether a check has shown that the interrupted run of the last call had no effect.
    func begin(hadNoEffect: Bool = false) async throws -> OnceState {
        let (doubtedToken, hasBegun) = state.withLock { ($0.doubtedToken, exchange(&$0.hasBegun, with: true)) }
        if !hasBegun, !taskOwner.headers.isEmpty {
            let lifetime = max(step.lifetime, OnceStep.defaultLifetime)
            try await repeatingIfLost { try await ledger.remember(taskOwner, ofTask: step.task.id, for: lifetime) }
        }

        let stepState: OnceState
        do {
            stepState = try await repeatingIfLost {
                try await ledger.begin(step, takingOver: hadNoEffect ? doubtedToken : nil)
            }
        } catch {
            // Redis may have recorded the start.
            await leave()
            throw error
        }

        switch stepState {
        case .inDoubt(let token): state.withLock { $0.doubtedToken = token }
        case .mayRun: startRenewing()
        case .done, .isRunning: break
        }
        return stepState
    }

    /// Stores the step's result. It retries through a short outage of Redis, because the step has taken effect.
    ///
    /// - Parameter result: The encoded result, which is empty if the result cannot be stored.
    /// - Returns: The first result that was stored for the step.
    func finish(_ result: [UInt8]) async throws -> [UInt8] {
        defer { stopRenewing() }
        return try await Task { [ledger, step] in
            for delay in Self.finishRetryDelays {
                do {
                    return try await ledger.finish(step, answer: result)
                } catch {
                    try? await Task.sleep(for: .seconds(delay))
                }
            }
            return try await ledger.finish(step, answer: result)
        }.value
    }

    /// Records that the step had no effect. Like `doubt`, it runs in a Swift task of its own, because the caller's may
    /// be cancelled.
    func leave() async {
        stopRenewing()
        await Task { [ledger, step] in try? await ledger.leave(step) }.value
    }

    /// Records that the step may or may not have taken effect.
    ///
    /// - Parameter cause: The name of an error's type. The error's text is not stored, because it could contain
    ///   secrets.
    func doubt(cause: String?) async {
        stopRenewing()
        let reason = cause.map { "it ended with \($0)" } ?? "its task was stopped"
        await Task { [ledger, step] in try? await ledger.doubt(step, reason: reason) }.value
    }

    /// Repeats a request whose connection was lost, so that it survives a restart of Redis like one that is sent a
    /// moment later.
    private func repeatingIfLost<Value>(_ request: () async throws -> Value) async throws -> Value {
        for _ in 0..<Self.maxRepeats {
            do {
                return try await request()
            } catch RedisError.lost {
                continue
            }
        }
        return try await request()
    }

    private func startRenewing() {
        let renewal = Task { [ledger, step] in
            while (try? await Task.sleep(for: Self.renewalInterval)) != nil { try? await ledger.renew(step) }
        }
        state.withLock { $0.renewal = renewal }
    }

    private func stopRenewing() { state.withLock { $0.renewal.take() }?.cancel() }
}
