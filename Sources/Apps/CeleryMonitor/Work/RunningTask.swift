import ChardHistory
import ChardMonitorModel

/// A task that is running, with what is known of its earlier runs.
struct RunningTask: Sendable {
    var id = ""
    var name: String
    var worker = ""
    /// The task's queue, or nil unless an event has reported it.
    var queue: String?
    /// The seconds since the task started.
    var elapsed: Double
    /// The totals of the name's runs in the last day.
    var history: SeriesBucket?
    /// The seconds of the name's longest successful run in the history, or zero if all were short.
    var longest = 0.0
    /// The line of the app's code that is running, such as `tasks.py:12 in fetch`. Nil if the worker reports no stack.
    var location: String?
    /// Whether that line has changed lately.
    var isMoving = false

    /// Whether the task has run far longer than usual. One with too few earlier runs may simply be a long task.
    var isOverdue: Bool {
        guard let history, history.succeeded >= 5, let usual = history.runtime?.p99 else { return false }
        return elapsed > (history.succeeded >= 20 ? 5 : 50) * usual
    }

    /// Whether a successful run has taken about as long.
    var hasPrecedent: Bool { elapsed < 1.5 * max(longest, history?.runtime?.p99 ?? 0) }
}
