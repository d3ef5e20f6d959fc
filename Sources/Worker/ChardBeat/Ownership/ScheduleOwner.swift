/// Which beat sends a periodic task, and what operators are told about it.
package enum ScheduleOwner: Sendable, Hashable {
    /// Chard's beat leads. If the lock cannot be read, it is enough that it has led.
    case chard
    /// Chard's beat has led, and nothing shows that another has replaced it.
    case stopped
    /// Chard's beat has never led, and no other beat reads this task's definition.
    case notStarted
    /// Chard's beat has never led. The app may run `celery beat`, with any scheduler on its command line.
    case unknown
    /// Celery's beat, with its own scheduler or another.
    case celery(reason: String)

    /// Whether Chard's record of the runs can show that a task is overdue.
    package var isRecorded: Bool { self == .chard || self == .stopped }

    /// Whether Chard's pauses and run-time entries apply, at least once its beat starts.
    package var takesChanges: Bool { isRecorded || self == .notStarted }

    /// Who sends the tasks. Nil if they are Chard's.
    package var explanation: String? {
        switch self {
        case .chard, .stopped, .notStarted: nil
        case .unknown: "No Chard beat has been seen for this app, so Celery's beat may be sending its periodic tasks."
        case .celery(let reason): "This app uses Celery's beat: \(reason)."
        }
    }

    /// What a list of the tasks cannot show.
    package var blindSpot: String? {
        explanation.map {
            """
            \($0) Entries that its scheduler keeps, for example in a database, are not listed. Chard cannot tell \
            which tasks it has disabled, or when they run.
            """
        }
    }

    /// What to do instead of a change.
    package var alternative: String? {
        let elsewhere =
            "Celery's beat ignores Chard's pauses, edits and queues.yaml. Change its tasks in the app's "
            + "beat_schedule, or with the scheduler's own tools, such as Django's admin."
        switch self {
        case .chard, .stopped, .notStarted: return nil
        case .unknown, .celery: return elsewhere
        }
    }

    /// For a change that was stored, but that no beat applies yet.
    package var caveat: String? {
        guard self != .chard else { return nil }
        return ["Only Chard's beat applies this change, and it is not running.", alternative].compactMap(\.self)
            .joined(separator: " ")
    }
}
