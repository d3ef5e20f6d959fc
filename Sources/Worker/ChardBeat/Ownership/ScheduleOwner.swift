/// Which beat sends a periodic task, and the messages that explain this to operators.
package enum ScheduleOwner: Sendable, Hashable {
    /// Chard's beat leads. If the lock cannot be read, it is enough that it has led.
    case chard
    /// Chard's beat has led, and nothing shows that another has replaced it.
    case stopped
    /// Chard's beat has never led, and no other beat reads this task's definition.
    case notStarted
    /// Chard's beat has never led. The app may run `celery beat`, with any scheduler on its command line.
    case unknown
    /// Celery's beat sends the task, with its own scheduler or another.
    case celery(reason: String)

    /// Whether Chard's record of the runs can show that a task is overdue.
    package var isRecorded: Bool { self == .chard || self == .stopped }

    /// Whether Chard's pauses and run-time entries apply, at least once its beat starts.
    package var takesChanges: Bool { isRecorded || self == .notStarted }

    /// A sentence about who sends the tasks, or nil if Chard does.
    package var explanation: String? {
        switch self {
        case .chard, .stopped, .notStarted: nil
        case .unknown: "No Chard beat has been seen for this app, so Celery's beat may be sending its periodic tasks."
        case .celery(let reason): "This app uses Celery's beat: \(reason)."
        }
    }

    /// A warning about what a list of the tasks cannot show, or nil if Chard sends them.
    package var blindSpot: String? {
        explanation.map {
            """
            \($0) Entries that its scheduler keeps, for example in a database, are not listed. Chard cannot tell \
            which tasks it has disabled, or when they run next.
            """
        }
    }

    /// What an operator can do instead of a change, or nil if Chard sends the tasks.
    package var alternative: String? {
        switch self {
        case .chard, .stopped, .notStarted: return nil
        case .unknown, .celery:
            return "Celery's beat ignores Chard's pauses, edits and queues.yaml. Change its tasks in the app's "
                + "beat_schedule, or with the scheduler's own tools, such as Django's admin."
        }
    }

    /// A warning for a change that was stored, but that no beat applies yet. It is nil while Chard's beat runs.
    package var caveat: String? {
        guard self != .chard else { return nil }
        let warning = "Only Chard's beat applies this change, and it is not running."
        guard let alternative else { return warning }
        return warning + " " + alternative
    }
}
