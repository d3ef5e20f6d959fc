import ChardDurableProcesses
import ProcessEngine

/// Styles and addresses that the process pages share.
enum ProcessWords {
    /// The class of a badge: see style.css.
    static func style(_ status: ProcessState.Status) -> String {
        switch status {
        case .completed: "good"
        case .stuck, .failed: "critical"
        case .undoing, .cancelled, .undone: "warning"
        case .queued, .running: "note"
        }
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
        // Browsers resolve these two as folders, even when they are escaped.
        "/processes/" + Format.path([".", ".."].contains(process.displayID) ? process.id : process.displayID)
    }
}
