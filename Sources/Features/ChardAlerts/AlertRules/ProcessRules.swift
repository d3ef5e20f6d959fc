import ChardDurableProcesses

/// Processes that somebody must look after.
enum StuckProcessRule: AlertRule {
    static let name = "process-stuck"
    static let summary = "A durable process is stuck and needs manual intervention"
    static let unit = AlertUnit.flag
    static let defaults = AlertRuleSettings(hold: 0, severity: .critical)

    static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        inputs.stuckProcesses?.map { process in
            AlertReading(
                subject: process.id,
                value: 1,
                level: .bad,
                text: "\(process.title) is stuck: \(process.reason)",
                advice: "chard process show \(ProcessText.shellWord(process.id)), then retry, skip or resolve the step",
                topic: process.topic
            )
        }
    }
}

/// Decisions that processes wait for.
enum ProcessDecisionRule: AlertRule {
    static let name = "process-decision"
    static let summary = "Time that a durable process has waited for an approval"
    static let unit = AlertUnit.seconds
    static let defaults = AlertRuleSettings(threshold: 3600, hold: 0, severity: .warning)

    static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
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
