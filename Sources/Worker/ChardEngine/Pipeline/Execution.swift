import CeleryProtocol
import ChardIO
import Synchronization

/// Runs one task's body and turns whatever happens into an `Outcome`. The only place that catches a task's errors.
package enum Execution {
    @inline(__always)
    package static func execute(_ run: TaskRun, _ context: TaskContext) async -> Outcome {
        do {
            let value =
                if let middleware = context.services.middleware {
                    try await middleware.run(context).json
                } else {
                    try await run.known.task.body(context)
                }
            // A body that has returned was not interrupted.
            if let request = run.requestedWait { return outcome(of: request, run, stop: nil) }
            guard value.count < maxResultBytes else { return tooLarge(value.count, run) }
            return .succeeded(value)
        } catch {
            return outcome(of: error, run, stop: run.state.withLock { $0.stop })
        }
    }

    /// Redis takes values of up to 512 MiB (`celery/backends/redis.py` checks the same).
    private static let maxResultBytes = 500 << 20

    private static func outcome(of error: any Error, _ run: TaskRun, stop: TaskRun.Stop?) -> Outcome {
        switch run.requestedWait ?? error {
        case _ where stop == .shutdown: return .interrupted
        case let crash as TaskCrashed: return .crashed(crash.reason)
        case let rejected as TaskRejected: return .rejected(rejected)
        case let error as SharedStateError where error.kind == .staleOwner && run.known.rules.delivery != .atMostOnce:
            return .rejected(TaskRejected(error.description, requeue: true))
        case is TaskIgnored where isProcessStep(run.message): return failed(ignoredStep, run)
        case is TaskIgnored: return .ignored
        case let replaced as TaskReplaced: return .replaced(replaced.signature)
        case let retry as TaskRetry: return outcome(of: retry, run)
        case let throttled as Throttled: return wait(after: throttled, run)
        case is CancellationError where stop != nil:
            return failed(.softTimeLimitExceeded(), run)
        default:
            let policy = run.known.rules.retry
            guard policy.retries(error) else { return failed(ExceptionRecord(error, run), run) }
            return outcome(of: TaskRetry(delay: nil, cause: error, maxRetries: nil), run)
        }
    }

    /// An ignored task runs no callback, so its durable process would wait for ever. As `ignored_steps.py` for Python.
    private static func isProcessStep(_ message: TaskMessage) -> Bool {
        // The task that starts a process passes its callbacks on.
        guard !message.name.hasPrefix("chard.process.") else { return false }
        return (try? message.body.embed)?.errbacks.contains { $0.task == "chard.process.failed" } == true
    }

    private static var ignoredStep: ExceptionRecord {
        ExceptionRecord(module: "celery.exceptions", type: "Ignore", message: ["the step was ignored, so it has no result"])
    }

    private static func wait(after throttled: Throttled, _ run: TaskRun) -> Outcome {
        run.waitNext()
        return throttled.outcome()
    }

    private static func outcome(of retry: TaskRetry, _ run: TaskRun) -> Outcome {
        // A `catch` of all errors has passed it on. With its own limit or arguments, the retry is deliberate.
        if let throttled = retry.cause as? Throttled, retry.maxRetries == nil, retry.arguments == nil {
            return wait(after: throttled, run)
        }
        let policy = run.known.rules.retry
        let retries = run.message.countedRetries
        let exception = retry.cause.map { ExceptionRecord($0, run) }
        if let server = retry.awaitedServer {
            run.waitNext(for: server)
        } else if let limit = retry.maxRetries ?? policy.maxRetries, retries >= limit {
            return failed(exception ?? maxRetriesExceeded(run.message), run)
        }
        if let arguments = retry.arguments { run.state.withLock { $0.rare.retryArguments = arguments } }
        let delay = retry.delay ?? policy.backoff.delay(beforeRetry: retries, random: .random(in: 0..<1))
        return .retry(after: max(delay, .zero), exception, traceback: exception?.traceback(of: run) ?? "")
    }

    private static func maxRetriesExceeded(_ message: TaskMessage) -> ExceptionRecord {
        .maxRetriesExceeded(
            task: message.task,
            id: message.id,
            arguments: message.argsRepr,
            keywords: message.kwargsRepr
        )
    }

    private static func failed(_ exception: ExceptionRecord, _ run: TaskRun) -> Outcome {
        .failed(exception, traceback: exception.traceback(of: run))
    }

    private static func tooLarge(_ count: Int, _ run: TaskRun) -> Outcome {
        let text = "the result is too large to be stored: \(count >> 20) MiB"
        return failed(
            ExceptionRecord(module: "kombu.exceptions", type: "EncodeError", message: [.string(text)]),
            run
        )
    }
}

extension ExceptionRecord {
    /// The exception that stands for an error of a task at a Python client.
    init(_ error: any Error, _ run: TaskRun) {
        switch error {
        case let record as ExceptionRecord: self = record
        case let exception as any PythonException: self = exception.exceptionRecord
        case let error as ArgumentError: self = .typeError(error.description)
        default:
            var path = ErrorName.of(error)
            // What is private, or in a function, has a place in its name that changes with each start.
            if path.utf8.contains(UInt8(ascii: "(")) { path.replace(/\(unknown context at [^)]*\)\./, with: "") }
            let name = path.split(separator: ".", maxSplits: 1)
            self.init(
                module: name.count > 1 ? String(name[0]) : "chard",
                type: name.last.map(String.init) ?? "Error",
                message: [.string(String(describing: error))]
            )
        }
    }

    func traceback(of run: TaskRun) -> String {
        let said = run.state.withLock(\.rare.lastErrors).map { $0 + "\n" }.joined()
        return (said.isEmpty ? "" : said + "\n")
            + traceback([Frame(file: run.known.task.name, line: 1, function: "run")])
    }
}
