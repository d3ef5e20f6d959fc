import CeleryProtocol
import ChardIO

/// Reports the outcome of a run to the metrics, the trace, the log and monitors.
final class OutcomeReporter: Sendable {
    private let services: TaskServices
    private let runs: Runs
    private let events: EventSink
    private let log: RunLog
    private let timers: RuntimeTimers?
    private let observer: (@Sendable (String, Outcome) -> Void)?

    init(_ services: TaskServices) {
        self.services = services
        runs = services.runs
        events = services.events
        log = services.log
        timers = RuntimeTimers(services.celery)
        observer = services.resources.embedding?.ended
    }

    /// Counts, traces and logs a run whose outcome is final.
    func ended(_ run: TaskRun, _ report: RunReport) {
        runs.totals.count(report.outcome)
        let elapsed = run.elapsed(at: .now)
        run.known.task.runtimes.add(elapsed)
        timers?.record(elapsed, of: run.known.task.name)
        if runs.isTraced { run.span?.record(report.outcome) }
        // The event of a retry must precede the next attempt. All others follow the stored state.
        if report.outcome.retryDelay != nil { events.ended(run, report) }
        if report.record == nil { log.ended(run, report.outcome) }
    }

    /// Notifies monitors and observers when the run's state is stored, or is in the outbox.
    func stored(_ run: TaskRun, _ report: RunReport) {
        services.releaseCheckpoint(of: run, after: report.outcome)
        services.rememberOwner(of: run, after: report.outcome)
        runs.failedMessages.keep(run, after: report.outcome)
        if report.outcome.retryDelay == nil { events.ended(run, report) }
        observer?(run.message.id, report.outcome)
    }
}
