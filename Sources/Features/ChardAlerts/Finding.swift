/// A place where two sources disagree, or something is not as it should be; shown, and never resolved by guessing.
struct Finding: Sendable, Hashable {
    enum Severity: Int, Sendable, Comparable, Codable {
        case note, warning, critical

        static func < (one: Severity, other: Severity) -> Bool { one.rawValue < other.rawValue }
    }

    var severity: Severity
    /// One line: what is wrong.
    var text: String
    /// What to do.
    var advice: String
    /// Where to look, below the prefix.
    var link: String?
    /// The alert that says the same.
    var alert: AlertKey?
    /// How many are held up.
    var messages = 0
    /// When it began, if that is known; seconds since 1970.
    var since: Double?
    /// A time at which it already existed, if its beginning is unknown.
    var seen: Double?
    /// For a root cause: the alert rules whose symptoms it explains.
    var explains: Set<String> = []
    /// If not empty, it explains only symptoms of these queues.
    var queues: Set<String> = []
    var fix: Fix?

    /// An action that fixes it, as a form with one field.
    struct Fix: Sendable, Hashable {
        var fixTitle: String
        var fixPath: String
        var fixField: String
        var fixValue: String
    }

    /// The rules that any sick server can trigger.
    static let symptoms: Set = [
        NoProgressRule.name, OldestMessageRule.name, ErrorRateRule.name, DeadLettersRule.name, ScheduleRule.name,
    ]
    /// Takes the place of a rule's name in findings that the monitor hears no worker.
    static let noWorkers = "no-workers"
}
