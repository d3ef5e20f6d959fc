import ChardMonitorModel

/// Reports durable processes that cannot continue without an operator.
package enum StuckProcessRule: AlertRule {
    package static let name = "process-stuck"
    package static let summary = "A durable process is stuck and needs manual intervention"
    package static let defaults = AlertRuleSettings(hold: 0, severity: .critical)

    package static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        inputs.stuckProcesses?.map { process in
            process.reading("is stuck: \(process.reason)", furtherAdvice: ", then retry, skip or resolve the step")
        }
    }
}

/// Reports approvals that have been pending for longer than the threshold.
package enum ProcessDecisionRule: AlertRule {
    package static let name = "process-decision"
    package static let summary = "Time that a durable process has waited for an approval"
    package static let unit = AlertUnit.seconds
    package static let defaults = AlertRuleSettings(threshold: 3600, hold: 0, severity: .warning)

    package static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        inputs.decisions?.map { decision in
            let waited = max(0, inputs.now - decision.since)
            return AlertReading(
                subject: "\(decision.process) \(decision.step)",
                value: waited,
                level: AlertReading.above(settings.threshold, waited),
                text:
                    "\(decision.step) of \(decision.title) has waited \(Format.duration(waited)) for \(decision.role)",
                advice: "approve or reject it on the Processes page",
                topic: decision.topic
            )
        }
    }
}
