import ChardMonitorModel

/// Something that must not be, and how it is seen. Pure: a rule reads what was gathered and asks nobody.
///
/// One rule is one type in AlertRules/ and a line in `AlertRules.all`; its threshold, its time and its severity can be
/// changed, or it can be switched off, under `monitor.alerts.rules.<name>`.
package protocol AlertRule: Sendable {
    /// E.g. `error-rate`.
    static var name: String { get }
    /// One line for the page: what is measured, and when that is too much. The figures stand beside it.
    static var summary: String { get }
    static var unit: AlertUnit { get }
    static var defaults: AlertRuleSettings { get }
    /// Whether it is about what has happened rather than about what is so: people are told once, and nothing fires.
    static var isEvent: Bool { get }

    /// What is measured now, for each subject; nil: it can't be measured, so nothing begins and nothing ends.
    static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]?

    /// Whether enough is known to call a subject good again: a monitor that has just begun does not remember what made it
    /// bad. Until then its alert stays as it is.
    static func canTell(_ subject: String, _ inputs: AlertInputs, _ settings: AlertRuleSettings) -> Bool

    static func mayEnd(_ alert: Alert, _ inputs: AlertInputs, _ settings: AlertRuleSettings) -> Bool
}

extension AlertRule {
    package static var unit: AlertUnit { .flag }
    package static var isEvent: Bool { false }

    package static func canTell(_ subject: String, _ inputs: AlertInputs, _ settings: AlertRuleSettings) -> Bool { true }

    /// A batch that is draining starts no alert, unless the operator has set a threshold.
    static func level(_ value: Double, _ settings: AlertRuleSettings, isDraining: Bool) -> AlertReading.Level {
        let level = AlertReading.above(settings.threshold, value)
        return level == .bad && isDraining && settings.threshold == defaults.threshold ? .near : level
    }

    /// Whether an alert may be over: this monitor has seen it begin, or knows enough.
    package static func mayEnd(_ alert: Alert, _ inputs: AlertInputs, _ settings: AlertRuleSettings) -> Bool {
        alert.since >= inputs.began || canTell(alert.subject, inputs, settings)
    }
}

/// What a rule's threshold and values count.
package enum AlertUnit: Sendable, Hashable {
    case percent, seconds, messages
    /// It is so, or it is not: there is no threshold.
    case flag

    package func text(_ value: Double) -> String {
        switch self {
        case .percent: Format.percent(value / 100)
        case .seconds: Format.duration(value)
        case .messages: Format.number(Int(min(max(value, -1e15), 1e15)), "message")
        case .flag: value > 0 ? "not OK" : "OK"
        }
    }
}

/// A figure of one subject at a moment.
package struct AlertReading: Sendable, Hashable {
    package enum Level: Sendable, Hashable {
        case good
        /// Not bad enough to begin an alert, and not good enough to end one.
        case near
        case bad
    }

    /// A queue, a worker, …; empty for the whole.
    package var subject: String
    package var value: Double
    package var level: Level
    /// One line: what is so, with the figure.
    package var text: String
    package var advice: String
    package var topic: AlertTopic?
    /// Lowers the severity of the rule for this subject.
    var severityLimit = Finding.Severity.critical

    /// Bad above the threshold, good again when a tenth below it.
    static func above(_ threshold: Double, _ value: Double) -> Level {
        value > threshold ? .bad : value > threshold * 0.9 ? .near : .good
    }

    /// Bad below the threshold, good again when a tenth above it.
    static func below(_ threshold: Double, _ value: Double) -> Level {
        value < threshold ? .bad : value < threshold * 1.1 ? .near : .good
    }
}

/// How a rule is set.
package struct AlertRuleSettings: Sendable, Hashable {
    package var isEnabled = true
    /// In the rule's unit.
    package var threshold = 0.0
    /// Seconds that it must be so before it fires.
    package var hold: Double
    package var severity: Finding.Severity
}
