import ChardMonitorModel

/// Tasks that fail, of those that end.
package enum ErrorRateRule: AlertRule {
    package static let name = "error-rate"
    package static let summary = "Percentage of finished tasks that failed during the rule's period (at least one minute)"
    package static let unit = AlertUnit.percent
    package static let defaults = AlertRuleSettings(threshold: 1, hold: 300, severity: .critical)

    /// Over how many seconds the rate is taken: where few tasks run, none may end in a minute of the rule's time, which
    /// would count as good.
    package static func window(_ settings: AlertRuleSettings) -> Double { max(60, settings.hold) }

    package static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        guard let recent = inputs.recent else { return nil }
        let ended = recent.succeeded + recent.failed
        guard ended > 0 else { return [] }
        // One kind of task that fails is a cause; the others' share is what one sees of it.
        let cause = recent.worst.map {
            recent.worstFailed >= recent.failed ? ", all in task \($0)" : ", most often in task \($0)"
        } ?? ""
        let percent = Double(recent.failed) / Double(ended) * 100
        return [
            AlertReading(
                subject: "",
                value: percent,
                level: AlertReading.above(settings.threshold, percent),
                text: "\(unit.text(percent)) of tasks failed (\(Format.count(recent.failed)) of "
                    + "\(Format.count(ended)))\(cause)",
                advice: "see the Failures page, which groups failed tasks by exception"
            )
        ]
    }

    /// What ended while no monitor ran is not counted.
    package static func canTell(_ subject: String, _ inputs: AlertInputs, _ settings: AlertRuleSettings) -> Bool {
        inputs.watched >= window(settings) || inputs.recent.map { $0.succeeded + $0.failed > 0 } ?? false
    }
}
