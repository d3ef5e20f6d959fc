import ChardDurableProcesses
import ChardMonitorModel
import ProcessEngine

/// Styles and URLs that the process pages share.
enum ProcessFormat {
    static let needsApproval = RunState("needs approval", "waiting", .unfinished)

    static func state(_ process: ProcessSummary) -> RunState {
        process.needsApproval ? needsApproval : state(process.status)
    }

    static func state(_ status: ProcessState.Status) -> RunState {
        switch status {
        case .completed: RunState(status.rawValue, "succeeded", .finished)
        case .stuck, .failed: RunState(status.rawValue, "failed", .failed)
        case .cancelled, .undone: RunState(status.rawValue, "revoked", .finished)
        case .undoing: RunState(status.rawValue, "retrying", .unfinished)
        case .queued, .running: RunState(status.rawValue, status.rawValue, .unfinished)
        }
    }

    static func state(_ status: JobState.Status) -> RunState {
        let text = ProcessText.text(status)
        return switch status {
        case .pending: RunState(text, "off", .unfinished)
        case .skipped: RunState(text, "off", .finished)
        case .running, .undoing: RunState(text, "running", .unfinished)
        case .resting: RunState("retrying", "retrying", .unfinished)
        case .undoResting: RunState("compensating", "retrying", .unfinished)
        case .done: RunState(text, "succeeded", .finished)
        case .failed: RunState(text, "failed", .failed)
        case .undone: RunState(text, "revoked", .finished)
        }
    }

    /// The error of a step, with its type unless a compensation has failed. This function does not redact it.
    static func error(of step: StepReport) -> String? {
        step.error.map { ProcessText.error($0, type: step.undoError == nil ? step.state.job.errorType : nil) }
    }

    /// The ID for a table: the start of a generated ID, or most of one that the caller chose.
    static func shortID(_ process: ProcessSummary) -> String {
        process.displayID == process.id ? String(process.id.prefix(8)) : Format.short(process.displayID, 40)
    }

    /// The class of the matching task state, so that graphs and lists use the same colours.
    static func style(_ status: JobState.Status) -> String {
        switch status {
        case .pending, .skipped: "pending"
        case .running, .undoing: "started"
        case .resting, .undoResting: "retry"
        case .done: "success"
        case .failed: "failure"
        case .undone: "revoked"
        }
    }

    /// The address of a process's page.
    static func path(_ process: ProcessSummary) -> String {
        // Browsers resolve `.` and `..` as folders, even when they are escaped.
        "/processes/" + Format.path([".", ".."].contains(process.displayID) ? process.id : process.displayID)
    }
}
