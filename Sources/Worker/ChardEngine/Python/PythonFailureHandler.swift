import CeleryProtocol
import ChardIO
import Logging
import OrderedCollections
import Synchronization

/// Records the outcome of the Python tasks for which no child has done so: those that were killed, revoked or rejected.
///
/// The app's main process stores their state through the app's backend and runs their handlers, signals and errbacks.
struct PythonFailureHandler: EngineComponent {
    /// A request that makes the app's main process record an outcome.
    private struct Request {
        enum Name: String {
            case failed, lost, revoked, unknown, invalid
            case hardLimit = "hard_limit"
        }

        let name: Name
        var arguments: CeleryMap
        /// The reply to assume if the request is abandoned.
        var fallback = PythonJobResult(.failed)

        static func failed(with exception: ExceptionRecord) -> Self {
            Self(name: .failed, arguments: ["exception": exception.value])
        }
    }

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
        var request: Request
        switch outcome {
        case .failed(let exception, _): request = self.request(forFailure: exception, of: run)
        case .interrupted where !acksLate: return await recordInterruption(of: run)
        case .revoked(let reason):
            // The task may have been waiting for a child, so its early acknowledgement may not have been sent.
            if !acksLate { outbox.answer(run.delivery, .acknowledge) }
            request = self.request(forRevocation: reason, of: run)
        case .rejected(let rejection) where !rejection.requeue: return await record(rejection, of: run)
        default: return RunReport(outcome)
        }

        request.arguments["late"] = .bool(acksLate)
        request.fallback = PythonJobResult(request.name == .revoked ? .revoked : .failed, text: request.name.rawValue)
        return await send(request, delivery: run.delivery, message: run.message, isOnlyCopy: !acksLate)?.report
    }

    /// Fails a task that the broker will not deliver again, and has its message dead-lettered.
    private func recordInterruption(of run: TaskRun) async -> RunReport? {
        let request = Request.failed(with: .workerLost(Outcome.interruptionText))
        var report = await send(request, delivery: run.delivery, message: run.message, isOnlyCopy: true)?.report
        report?.record?.deadLetter = .workerLost
        if report?.record?.text.isEmpty == true { report?.record?.text = Outcome.interruptionText }
        return report
    }

    /// Fails the task in the app, and has its message dead-lettered.
    private func record(_ rejection: TaskRejected, of run: TaskRun) async -> RunReport? {
        let failure = Outcome.failed(.reject(reason: rejection.reason, requeue: false), traceback: "")
        guard await record(failure, of: run) != nil else { return nil }
        return PythonJobResult(.rejected, answer: .reject, text: rejection.reason).report
    }

    private func request(forFailure exception: ExceptionRecord, of run: TaskRun) -> Request {
        switch exception.type {
        case "TimeLimitExceeded":
            var source = SourceLines()
            let stack = source.added(to: run.state.withLock(\.rare.stackAtLimit) ?? TaskStack())
            let limit: CeleryValue = exception.message.first ?? .null
            return Request(name: .hardLimit, arguments: ["limit": limit, "stack": .string(stack.textWithNote)])
        case "WorkerLostError":
            let startMicroseconds = WallClock.microseconds - run.elapsed(at: .now) / 1000
            let arguments: CeleryMap = [
                "exception": exception.value,
                "requeues": .bool(run.known.rules.rejectOnWorkerLost ?? false),
                "began": .double(Double(startMicroseconds) / 1e6),
            ]
            return Request(name: .lost, arguments: arguments)
        default: return .failed(with: exception)
        }
    }

    private func request(forRevocation reason: String, of run: TaskRun) -> Request {
        var arguments: CeleryMap = ["reason": .string(reason)]
        if case .terminated(let signal) = run.stopReason { arguments["signal"] = .int(Int(signal)) }
        return Request(name: .revoked, arguments: arguments)
    }

    // MARK: Messages that are not run

    /// Whether the app's backend, not Chard's, holds the state of a message that is not run.
    func holdsState(for refusal: Admission.Refusal, of delivery: Delivery) -> Bool {
        guard refusal.sender != nil else { return false }
        guard let message = refusal.message, let task = delivery.lane.tasks[message.task] else {
            return !host.sharesBackend
        }
        return task.rules.isPython
    }

    /// Sends Celery's signal for a message that is not run, and stores its state if the app's backend holds it.
    ///
    /// - Returns: False if the message was requeued meanwhile.
    func record(_ refusal: Admission.Refusal, of delivery: Delivery) async -> Bool {
        guard let request = request(for: refusal, of: delivery) else { return true }
        return await send(request, delivery: delivery, message: refusal.message, isOnlyCopy: false) != nil
    }

    /// The request for a message that is not run. Nil if the app has no state to store and no signal to receive.
    private func request(for refusal: Admission.Refusal, of delivery: Delivery) -> Request? {
        let stores = holdsState(for: refusal, of: delivery)
        let exception: CeleryValue = refusal.sender?.exception.value ?? .null
        switch refusal.reason {
        case .signature, .replay, .tooOld: return nil
        case nil:
            guard stores else { return nil }
            return Request(name: .revoked, arguments: ["reason": refusal.revoked == .expired ? "expired" : "revoked"])
        case .maxDeliveries, .workerLost, .rejected:
            guard stores else { return nil }
            return Request(name: .failed, arguments: ["exception": exception])
        case .unknownTask, .undecodable, .contentDisallowed, .invalid:
            let isUnknown = refusal.reason == .unknownTask
            guard stores || host.signals.contains(isUnknown ? "task_unknown" : "task_rejected") else { return nil }
            let taskID: CeleryValue = refusal.sender.map { .string($0.id) } ?? .null
            let arguments: CeleryMap = ["exception": exception, "task_id": taskID, "stores": .bool(stores)]
            return Request(name: isUnknown ? .unknown : .invalid, arguments: arguments)
        }
    }

    // MARK: Sending

    /// Repeats a request while the app's backend is unavailable.
    ///
    /// - Returns: The reply, or the fallback if the request was abandoned. Nil if the message was requeued meanwhile.
    private func send(
        _ request: Request,
        delivery: Delivery,
        message: TaskMessage?,
        isOnlyCopy: Bool
    ) async -> PythonJobResult? {
        let progress = Mutex((attempts: 0, result: request.fallback))
        let operation = Self.storing
        let isDone = await pool.runners.uncancelled {
            await retrier.untilDone(delivery, isOnlyCopy, operation) {
                do throws(PythonHelper.Failure) {
                    let subject = PythonMessage(delivery, message)
                    let result = try await host.request(request.name.rawValue, request.arguments, about: subject)
                    progress.withLock { $0.result = result }
                } catch {
                    if error.cause == .outage { throw error }
                    let attempts = progress.withLock { progress in
                        progress.attempts += 1
                        return progress.attempts
                    }
                    if error.cause == .unknown, attempts < Self.maxAttempts { throw error }
                    logger.error("\(operation): \(error); its caller may not be notified")
                }
            }
        }
        return isDone ? progress.withLock(\.result) : nil
    }
}
