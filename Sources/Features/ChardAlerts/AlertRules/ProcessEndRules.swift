import ChardDurableProcesses

/// Reports durable processes that have failed. A failure is an event, so no notification reports its end.
package enum ProcessFailedRule: AlertRule {
    package static let name = "process-failed"
    package static let summary = "A durable process failed and its finished steps were compensated"
    package static let defaults = AlertRuleSettings(isEnabled: false, hold: 0, severity: .warning)
    package static let isEvent = true

    package static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        inputs.failedProcesses?.map { process in
            process.reading(process.reason.isEmpty ? "has failed" : "has failed: \(process.reason)")
        }
    }
}

/// Reports durable processes that have completed.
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
    /// A reading about the process.
    ///
    /// - Parameters:
    ///   - predicate: The rest of a sentence that begins with the process's title.
    ///   - furtherAdvice: Text to append to the command that shows the process.
    func reading(_ predicate: String, furtherAdvice: String = "") -> AlertReading {
        AlertReading(
            subject: id,
            value: 1,
            level: .bad,
            text: "\(title) \(predicate)",
            advice: "chard process show \(ProcessText.shellWord(id))\(furtherAdvice)",
            topic: topic
        )
    }
}
