/// A dependency whose check finds a problem.
package enum DependencyRule: AlertRule {
    package static let name = "dependency"
    package static let summary =
        "Redis, a database, a vector store, a model server, the beat or the relay is down or denies access"
    package static let defaults = AlertRuleSettings(hold: 30, severity: .critical)

    package static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        inputs.dependencies.compactMap { $0.reading(of: name) }
    }

    /// An alert continues while the state of its dependency is unknown.
    package static func mayEnd(_ alert: Alert, _ inputs: AlertInputs, _ settings: AlertRuleSettings) -> Bool {
        !inputs.dependencies.contains { $0.alert == alert.key && $0.condition.state == .unknown }
    }
}

/// Tasks are waiting, and none finishes. `Dependency.progress` applies the threshold.
package enum NoProgressRule: AlertRule {
    package static let name = "no-progress"
    package static let summary =
        "Time for which tasks have been waiting while none finished, unless long tasks explain it"
    package static let unit = AlertUnit.seconds
    package static let defaults = AlertRuleSettings(threshold: 60, hold: 0, severity: .critical)

    package static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        guard let status = inputs.dependencies.first(where: { $0.dependency.rule == name }),
            status.condition.state != .unknown
        else { return nil }
        // The dependency reports the problem only after the threshold has passed.
        let duration = settings.threshold + inputs.now - (status.since ?? inputs.now)
        guard let reading = status.reading(of: name, value: duration) else { return [] }
        return [reading]
    }

    /// A monitor that has just started has not yet measured for long enough.
    package static func canTell(_ subject: String, _ inputs: AlertInputs, _ settings: AlertRuleSettings) -> Bool {
        inputs.watched > settings.threshold + 10
    }
}

extension DependencyStatus {
    /// The reading for the dependency's problem, or nil if it has none that this rule reports.
    fileprivate func reading(of rule: String, value: Double = 1) -> AlertReading? {
        guard let problem = condition.problem, alert.rule == rule else { return nil }
        let text = problem.hasSuffix(".") ? String(problem.dropLast()) : problem
        return AlertReading(
            subject: alert.subject,
            value: value,
            level: .bad,
            text: text,
            advice: condition.advice,
            severityLimit: severity
        )
    }
}
