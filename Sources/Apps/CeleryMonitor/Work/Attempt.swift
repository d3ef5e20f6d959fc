import CeleryProtocol
import ChardMonitorModel
import OrderedCollections

/// One finished run of a task.
struct Attempt: Sendable {
    enum Outcome: Sendable, Equatable {
        case succeeded, failed, retried
        /// The task called `self.retry()` while no exception was handled, which is how a task waits for something.
        case polled
        /// The task raised `Throttled`, which is no failure.
        case throttled
        /// The task's child process was killed for memory, or by SIGKILL for an unknown reason.
        case killed(isForMemory: Bool)
    }

    var id: String
    var name: String
    var worker: String
    /// The app's version on that worker.
    var version: String?
    /// Seconds since 1970, on the monitor's clock.
    var time: Double
    var outcome: Outcome
    /// The type of the exception. Its message is user data, which must not reach a notification.
    var exception: String?
    var usage: RunUsage?

    /// Reads an event. Returns nil unless the event ends a run of a known task.
    init?(_ named: NamedEvent, time: Double) {
        let event = named.event
        guard let name = named.name, let id = event["uuid"]?.stringValue else { return nil }
        let text = event["exception"]?.stringValue
        switch named.type {
        case "task-succeeded": outcome = .succeeded
        case "task-failed": outcome = .failed
        case "task-retried": outcome = .retried
        case "task-rejected" where event["out_of_memory"]?.boolValue == true: outcome = .failed
        default: return nil
        }

        self.id = id
        self.name = name
        self.time = time
        worker = TaskEventReading.cut(named.hostname, to: 255)
        usage = RunUsage(event)
        findCause(text, event["traceback"]?.stringValue)

        if usage?.isOutOfMemory == true {
            outcome = .killed(isForMemory: true)
        } else if exception == "WorkerLostError", event["out_of_memory"]?.boolValue == nil,
            text?.prefix(200).contains("signal 9") == true
        {
            outcome = .killed(isForMemory: false)
        }
    }

    /// The last run of a task in the history.
    init?(_ task: TaskRecord) {
        guard let name = task.name else { return nil }
        switch task.state {
        case "SUCCESS": outcome = .succeeded
        case "FAILURE": outcome = .failed
        case "RETRY": outcome = .retried
        default: return nil
        }
        id = task.id
        self.name = name
        worker = task.worker ?? ""
        time = task.timestamp
        findCause(task.exception, task.traceback)
    }

    /// Sets `exception`, and recognizes the retries that are no failures.
    ///
    /// `self.retry()` reports no exception unless it is given one, but its traceback shows the one that was handled.
    private mutating func findCause(_ text: String?, _ traceback: String?) {
        let text = text.map(RetryCause.unwrapped) ?? "None"
        exception = Traceback.type(of: text)

        // Celery's prefork pool names `Throttled` only in the traceback.
        let lastLine = outcome == .retried ? traceback?.suffix(200).split(separator: "\n").last : nil
        if outcome == .retried, exception == "Throttled" || lastLine?.hasPrefix("chard_worker.Throttled:") == true {
            outcome = .throttled
        }

        guard outcome == .retried, text == "None" || exception == "Retry" else { return }
        exception = traceback.flatMap(Traceback.context)
        if exception == nil { outcome = .polled }
    }
}
