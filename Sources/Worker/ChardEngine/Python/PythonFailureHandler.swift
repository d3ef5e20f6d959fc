import CeleryProtocol
import ChardIO
import Logging
import OrderedCollections
import Synchronization

/// Records the outcome of the Python tasks for which no child has done so: those that were killed, revoked or rejected.
///
/// The app's main process stores their state through the app's backend and runs their handlers, signals and errbacks.
struct PythonFailureHandler: EngineComponent {
    let resources: EngineResources
    let host: any PythonHost

    /// The name under which failures of the app's backend are logged.
    static let storing = "storing a task's state in the app's backend"
    /// How often a request is attempted, which takes about five minutes. Attempts during an outage do not count. The
    /// backend may reject one message permanently, and that message must not hold a slot forever.
    private static let maxAttempts = 35

    /// Returns nil unless the worker runs a Python app.
    init?(_ resources: EngineResources) {
        guard let host = resources.pythonHost else { return nil }
        self.resources = resources
        self.host = host
    }

    /// Passes an outcome to the app's main process. See ``TaskRunner/record(_:of:)``.
    func record(_ outcome: Outcome, of run: TaskRun) async -> RunReport? {
        let acksLate = run.known.rules.delivery == .atLeastOnce
        switch outcome {
        case .failed(let exception, _) where exception.type == "TimeLimitExceeded":
            var source = SourceLines()
            let stack = source.added(to: run.state.withLock(\.rare.stackAtLimit) ?? TaskStack())
            let arguments: CeleryMap = [
                "limit": exception.message.first ?? .null, "stack": .string(stack.textWithNote),
            ]
            return await sendOutcome(of: run, request: "hard_limit", arguments, as: .failed)
        case .failed(let exception, _) where exception.type == "WorkerLostError":
            let requeues = run.known.rules.rejectOnWorkerLost ?? false
            let startMicroseconds = WallClock.microseconds - run.elapsed(at: .now) / 1000
            let arguments: CeleryMap = [
                "exception": exception.value,
                "requeues": .bool(requeues),
                "began": .double(Double(startMicroseconds) / 1e6),
            ]
            return await sendOutcome(of: run, request: "lost", arguments, as: .failed)
        case .failed(let exception, _):
            return await sendOutcome(of: run, request: "failed", ["exception": exception.value], as: .failed)
        case .interrupted where !acksLate:
            let exception = ExceptionRecord.workerLost("Worker exited before the task finished")
            return await sendOutcome(of: run, request: "failed", ["exception": exception.value], as: .failed)
        case .revoked(let reason):
            // The task may have been waiting for a child, so its early acknowledgement may not have been sent.
            if !acksLate { outbox.answer(run.delivery, .acknowledge) }
            var arguments: CeleryMap = ["reason": .string(reason)]
            if case .terminated(let signal) = run.state.withLock(\.stop) { arguments["signal"] = .int(Int(signal)) }
            return await sendOutcome(of: run, request: "revoked", arguments, as: .revoked)
        default: return RunReport(outcome)
        }
    }

    private func sendOutcome(
        of run: TaskRun,
        request name: String,
        _ arguments: CeleryMap,
        as kind: PythonJobResult.Kind
    ) async -> RunReport? {
        let acksLate = run.known.rules.delivery == .atLeastOnce
        let arguments = arguments.merging(["late": .bool(acksLate)]) { $1 }
        let fallback = PythonJobResult(kind, text: name)
        let result = await request(
            name,
            arguments,
            run.delivery,
            run.message,
            isOnlyCopy: !acksLate,
            fallback: fallback
        )
        return result?.report
    }

    /// Whether the app's backend, not Chard's, holds the state of a message that is not run.
    func stores(_ refusal: Admission.Refusal, _ delivery: Delivery) -> Bool {
        guard refusal.sender != nil else { return false }
        return refusal.message.flatMap { delivery.lane.tasks[$0.task] }?.rules.isPython ?? !host.sharesBackend
    }

    /// Sends Celery's signal for a message that is not run, and stores its state if the app's backend holds it.
    ///
    /// - Returns: False if the message was requeued meanwhile.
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
            let isUnknown = refusal.reason == .unknownTask
            name = isUnknown ? "unknown" : "invalid"
            let signal = isUnknown ? "task_unknown" : "task_rejected"
            guard stores || host.signals.contains(signal) else { return true }
            arguments["task_id"] = refusal.sender.map { .string($0.id) } ?? .null
            arguments["stores"] = .bool(stores)
        }

        let failed = PythonJobResult(.failed)
        return await request(name, arguments, delivery, refusal.message, isOnlyCopy: false, fallback: failed) != nil
    }

    /// Repeats a request while the app's backend is unavailable.
    ///
    /// - Returns: The reply, or `fallback` if the request was abandoned. Nil if the message was requeued meanwhile.
    private func request(
        _ name: String,
        _ arguments: CeleryMap,
        _ delivery: Delivery,
        _ message: TaskMessage?,
        isOnlyCopy: Bool,
        fallback: PythonJobResult
    ) async -> PythonJobResult? {
        let progress = Mutex((attempts: 0, result: fallback))
        let operation = Self.storing
        let isDone = await pool.runners.uncancelled {
            await retrier.untilDone(delivery, isOnlyCopy, operation) {
                do throws(PythonHelper.Failure) {
                    let result = try await host.request(name, arguments, about: PythonMessage(delivery, message))
                    progress.withLock { $0.result = result }
                } catch {
                    if error.isOutage { throw error }
                    let attempts = progress.withLock { progress in
                        progress.attempts += 1
                        return progress.attempts
                    }
                    if error.isTransient, attempts < Self.maxAttempts { throw error }
                    logger.error("\(operation): \(error); its caller may not be notified")
                }
            }
        }
        return isDone ? progress.withLock(\.result) : nil
    }
}
