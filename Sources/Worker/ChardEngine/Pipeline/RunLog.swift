import CeleryProtocol
import ChardIO
import Logging
import Synchronization

extension TaskMessage {
    /// `name[id]` for the log; a sender cannot forge lines by what it puts into them.
    package var label: String { LogText.line("\(name)[\(id)]") }
}

/// The lines that Celery's worker writes about tasks (`celery/app/trace.py`), for people and scripts that look for
/// them.
package final class RunLog: WorkerComponent {
    package let context: WorkerContext
    /// Whether each task is logged.
    private let logsAll: Atomic<Bool>

    init(_ context: WorkerContext) {
        self.context = context
        logsAll = Atomic(context.logger.logLevel <= .info)
    }

    /// The log's level is another one.
    package func levelChanged() { logsAll.store(logger.logLevel <= .info, ordering: .relaxed) }

    func received(_ run: TaskRun) {
        guard logsAll.load(ordering: .relaxed) else { return }
        logger.info("Task \(run.message.label) received", metadata: details(run.message, run))
    }

    func ended(_ run: TaskRun, _ outcome: Outcome) {
        if logsAll.load(ordering: .relaxed) || outcome.isFailure { log(run, outcome) }
    }

    /// What a line about a task has beside its text, where somebody reads it.
    func details(_ message: TaskMessage, _ run: TaskRun? = nil) -> Logger.Metadata? {
        guard context.configuration.worker.logFormat != .text || context.celery.hasOwnLogger else { return nil }
        var details: Logger.Metadata = [
            LogKeys.taskName: "\(message.name)", LogKeys.taskID: "\(message.id)",
            LogKeys.attempt: "\(message.retries + 1)",
            LogKeys.worker: "\(nodename)",
        ]
        details[LogKeys.queue] = run.map { "\($0.delivery.lane.queue.title)" }
        details[LogKeys.traceID] = run?.state.withLock { $0.span }?.traceID.map { "\($0)" }
        return details
    }

    private func log(_ run: TaskRun, _ outcome: Outcome) {
        let task = "Task \(run.message.label)"
        let details = details(run.message, run)
        switch outcome {
        case .succeeded(let value):
            let runtime = Double(run.elapsed(at: .now)) / 1e9
            // The replies of durable processes repeat their input, which may contain secrets.
            let isShown = { self.configuration.encryption.keys == nil && !run.message.task.hasPrefix("chard.process.") }
            logger.info(
                "\(task) succeeded in \(runtime)s: \(isShown() ? LogText.line(PythonRepr.repr(json: value)) : "...")",
                metadata: details
            )
        case .failed(let exception, let traceback):
            let summary = "\(task) raised unexpected: \(exception.pythonRepr)"
            let frames = traceback.splitLines(omittingEmptySubsequences: false).map(String.init)
            logger.log(level: .error, lines: [summary] + frames, metadata: details)
        case .retry(let delay, let exception, _):
            let cause = exception.map { ": \($0.pythonRepr)" } ?? ""
            logger.info("\(task) retry: Retry in \(delay.secondsText)s\(cause)", metadata: details)
        case .rejected(let rejected):
            let requeue = rejected.requeue ? "True" : "False"
            logger.warning(
                "\(task) rejected: \(LogText.line(rejected.reason)) (requeue=\(requeue))",
                metadata: details
            )
        case .ignored:
            logger.info("\(task) ignored", metadata: details)
        case .replaced(let signature):
            logger.info("\(task) replaced by \(signature.task)", metadata: details)
        case .revoked(let reason):
            logger.info("\(task) revoked: \(reason)", metadata: details)
        case .crashed(let reason): log(run, .rejected(TaskRejected(reason, requeue: true)))
        case .notStarted: break
        case .cancelled:
            logger.warning(
                "\(task) was cancelled because the connection was lost; the broker will redeliver it",
                metadata: details
            )
        case .interrupted:
            let fate = run.known.rules.delivery == .atMostOnce ? "it has failed" : "the broker will redeliver it"
            logger.warning("\(task) was stopped by the worker's shutdown; \(fate)", metadata: details)
        }
    }
}
