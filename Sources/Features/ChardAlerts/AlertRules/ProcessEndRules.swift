import ChardDurableProcesses

/// Failed processes. This is an event, so no notification reports its end.
package enum ProcessFailedRule: AlertRule {
    package static let name = "process-failed"
    package static let summary = "A durable process failed and its finished steps were compensated"
    package static let defaults = AlertRuleSettings(isEnabled: false, hold: 0, severity: .warning)
    package static let isEvent = true

    package static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        inputs.failedProcesses?.map { $0.reading("has failed\($0.reason.isEmpty ? "" : ": \($0.reason)")") }
    }
}

/// Processes that have completed.
package enum ProcessCompletedRule: AlertRule {
    package static let name = "process-completed"
    package static let summary = "A durable process completed"
    package static let defaults = AlertRuleSettings(isEnabled: false, hold: 0, severity: .note)
    package static let isEvent = true

    package static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        inputs.completedProcesses?.map { $0.reading("has completed") }
    }
}

extension AlertInputs.ProcessAtIssue {
    func reading(_ what: String, furtherAdvice: String = "") -> AlertReading {
        AlertReading(
            subject: id,
            value: 1,
            level: .bad,
            text: "\(title) \(what)",
            advice: "chard process show \(ProcessText.shellWord(id))\(furtherAdvice)",
            topic: topic
        )
    }
}
