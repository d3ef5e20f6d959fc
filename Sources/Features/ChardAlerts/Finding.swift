/// A place where two sources disagree, or something is not as it should be; shown, and never resolved by guessing.
package struct Finding: Sendable, Hashable {
    package enum Severity: Int, Sendable, Comparable, Codable {
        case note, warning, critical

        package static func < (one: Severity, other: Severity) -> Bool { one.rawValue < other.rawValue }
    }

    package var severity: Severity
    /// One line: what is wrong.
    package var text: String
    /// What to do.
    package var advice: String
    /// Where to look, below the prefix.
    package var link: String?
    /// The alert that says the same.
    package var alert: AlertKey?
    /// How many are held up.
    package var messages = 0
    /// When it began, if that is known; seconds since 1970.
    package var since: Double?
    /// A time at which it already existed, if its beginning is unknown.
    package var seen: Double?
    /// For a root cause: the alert rules whose symptoms it explains.
    package var explains: Set<String> = []
    /// If not empty, it explains only symptoms of these queues.
    package var queues: Set<String> = []
    package var fix: Fix?
    /// The ID of a task whose page has the traceback.
    package var example: String?

    package init(
        severity: Severity,
        text: String,
        advice: String,
        link: String? = nil,
        alert: AlertKey? = nil,
        messages: Int = 0,
        since: Double? = nil,
        seen: Double? = nil,
        explains: Set<String> = [],
        queues: Set<String> = [],
        fix: Fix? = nil
    ) {
        (self.severity, self.text, self.advice, self.link, self.alert) = (severity, text, advice, link, alert)
        (self.messages, self.since, self.seen, self.explains, self.queues) = (messages, since, seen, explains, queues)
        self.fix = fix
    }

    /// An action that fixes it, as a form with one field.
    package struct Fix: Sendable, Hashable {
        var fixTitle: String
        var fixPath: String
        var fixField: String
        var fixValue: String

        package init(fixTitle: String, fixPath: String, fixField: String, fixValue: String) {
            (self.fixTitle, self.fixPath, self.fixField, self.fixValue) = (fixTitle, fixPath, fixField, fixValue)
        }
    }

    /// The rules that any sick server can trigger.
    package static let symptoms: Set = [
        NoProgressRule.name, OldestMessageRule.name, ErrorRateRule.name, DeadLettersRule.name, ScheduleRule.name,
        TaskFailingRule.name, TaskStuckRule.name, QueueStalledRule.name, TaskSlowRule.name, TaskMissingRule.name,
    ]
    /// Takes the place of a rule's name in findings that the monitor hears no worker.
    package static let noWorkers = "no-workers"
}
