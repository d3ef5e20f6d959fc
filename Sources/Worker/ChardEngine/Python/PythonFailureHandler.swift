import CeleryProtocol
import ChardIO
import Logging
import OrderedCollections
import Synchronization

/// Ends the Python tasks that no child has ended: those that were killed, revoked or refused.
///
/// The app's main process stores their state through the app's backend and runs their handlers, signals and errbacks.
struct PythonFailureHandler: EngineComponent {
    let resources: EngineResources
    let host: any PythonHost

    static let storing = "storing a task's state in the app's backend"
    /// About five minutes, unless it is an outage. The backend may reject one message for good, and that must not hold
    /// a slot for ever.
    private static let maxAttempts = 35

    /// Nil unless the worker runs a Python app.
    init?(_ resources: EngineResources) {
        guard let host = resources.pythonHost else { return nil }
        self.resources = resources
        self.host = host
    }

    /// See ``TaskRunner/record(_:of:)``.
    func record(_ outcome: Outcome, of run: TaskRun) async -> RunReport? {
        let isLate = run.known.rules.delivery == .atLeastOnce
        switch outcome {
        case .failed(let exception, _) where exception.type == "TimeLimitExceeded":
            var source = SourceLines()
            let stack = source.added(to: run.state.withLock(\.rare.stackAtLimit) ?? TaskStack())
            let arguments: CeleryMap = [
                "limit": exception.message.first ?? .null, "stack": .string(stack.textWithNote),
            ]
            return await end(run, "hard_limit", arguments, as: .failed)
        case .failed(let exception, _) where exception.type == "WorkerLostError":
            let requeues = run.known.rules.rejectOnWorkerLost ?? false
            let began = Double(WallClock.microseconds - run.elapsed(at: .now) / 1000) / 1e6
            let arguments: CeleryMap = [
                "exception": exception.value, "requeues": .bool(requeues), "began": .double(began),
            ]
            return await end(run, "lost", arguments, as: .failed)
        case .failed(let exception, _): return await end(run, "failed", ["exception": exception.value], as: .failed)
        case .interrupted where !isLate:
            let exception = ExceptionRecord.workerLost("Worker exited before the task finished")
            return await end(run, "failed", ["exception": exception.value], as: .failed)
        case .revoked(let reason):
            // It may have been waiting for a child, before its early acknowledgement.
            if !isLate { outbox.answer(run.delivery, .acknowledge) }
            var arguments: CeleryMap = ["reason": .string(reason)]
            if case .terminated(let signal) = run.state.withLock(\.stop) { arguments["signal"] = .int(Int(signal)) }
            return await end(run, "revoked", arguments, as: .revoked)
        default: return RunReport(outcome)
        }
    }

    private func end(
        _ run: TaskRun,
        _ name: String,
        _ arguments: CeleryMap,
        as kind: PythonJobResult.Kind
    ) async -> RunReport? {
        let isLate = run.known.rules.delivery == .atLeastOnce
        let arguments = arguments.merging(["late": .bool(isLate)]) { $1 }
        let fallback = PythonJobResult(kind, text: name)
        return await request(name, arguments, run.delivery, run.message, isOnlyCopy: !isLate, fallback: fallback)?
            .report
    }

    /// Whether the app's backend, not Chard's, holds the state of a message that is not run.
    func stores(_ refusal: Admission.Refusal, _ delivery: Delivery) -> Bool {
        guard refusal.sender != nil else { return false }
        return refusal.message.flatMap { delivery.lane.tasks[$0.task] }?.rules.isPython ?? !host.sharesBackend
    }

    /// Sends the signal of a refusal, and stores its state if that is Python's job. Returns false if the message went
    /// back to the broker meanwhile.
    func refuse(_ refusal: Admission.Refusal, _ delivery: Delivery) async -> Bool {
        let stores = stores(refusal, delivery)
        var arguments: CeleryMap = ["exception": refusal.sender?.exception.value ?? .null]
        let name: String
        switch refusal.reason {
        case nil:
            guard stores else { return true }
            name = "revoked"
            arguments = ["reason": refusal.revoked == .expired ? "expired" : "revoked"]
        case .maxDeliveries, .rejected:
            guard stores else { return true }
            name = "failed"
        case .signature, .replay, .tooOld: return true
        case .unknownTask, .undecodable, .contentDisallowed, .invalid:
            name = refusal.reason == .unknownTask ? "unknown" : "invalid"
            guard stores || host.signals.contains(name == "unknown" ? "task_unknown" : "task_rejected") else {
                return true
            }
            arguments["task_id"] = refusal.sender.map { .string($0.id) } ?? .null
            arguments["stores"] = .bool(stores)
        }
        let failed = PythonJobResult(.failed)
        return await request(name, arguments, delivery, refusal.message, isOnlyCopy: false, fallback: failed) != nil
    }

    /// Repeats a request while the app's backend is unavailable.
    private func request(
        _ name: String,
        _ arguments: CeleryMap,
        _ delivery: Delivery,
        _ message: TaskMessage?,
        isOnlyCopy: Bool,
        fallback: PythonJobResult
    ) async -> PythonJobResult? {
        let progress = Mutex((attempts: 0, end: fallback))
        let what = Self.storing
        let isDone = await pool.runners.uncancelled {
            await retrier.untilDone(delivery, isOnlyCopy, what) {
                do throws(PythonHelper.Failure) {
                    let end = try await host.request(name, arguments, about: PythonMessage(delivery, message))
                    progress.withLock { $0.end = end }
                } catch {
                    if error.isOutage { throw error }
                    let attempts = progress.withLock { progress in
                        progress.attempts += 1
                        return progress.attempts
                    }
                    if error.isTransient, attempts < Self.maxAttempts { throw error }
                    logger.error("\(what): \(error); its caller may not be notified")
                }
            }
        }
        return isDone ? progress.withLock(\.end) : nil
    }
}
