import ChardDurableProcesses

/// Processes that have failed. Nothing has to be done for it to be over, so nobody is told of an end.
enum ProcessFailedRule: AlertRule {
    static let name = "process-failed"
    static let summary = "A durable process failed and its finished steps were compensated"
    static let unit = AlertUnit.flag
    static let defaults = AlertRuleSettings(isEnabled: false, hold: 0, severity: .warning)
    static let isEvent = true

    static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        inputs.failedProcesses?.map { $0.reading("has failed\($0.reason.isEmpty ? "" : ": \($0.reason)")") }
    }
}

/// Processes that have completed.
enum ProcessCompletedRule: AlertRule {
    static let name = "process-completed"
    static let summary = "A durable process completed"
    static let unit = AlertUnit.flag
    static let defaults = AlertRuleSettings(isEnabled: false, hold: 0, severity: .note)
    static let isEvent = true

    static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        inputs.completedProcesses?.map { $0.reading("has completed") }
    }
}

extension AlertInputs.ProcessAtIssue {
    fileprivate func reading(_ what: String) -> AlertReading {
        AlertReading(
            subject: id,
            value: 1,
            level: .bad,
            text: "\(title) \(what)",
            advice: "chard process show \(ProcessText.shellWord(id))",
            topic: topic
        )
    }
}
