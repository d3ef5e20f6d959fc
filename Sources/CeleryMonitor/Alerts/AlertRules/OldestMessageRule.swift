/// Messages that nobody takes.
enum OldestMessageRule: AlertRule {
    static let name = "oldest-message"
    static let summary =
        "Age of a queue's oldest message. Without timestamps, a lower bound based on the messages consumed."
    static let unit = AlertUnit.seconds
    static let defaults = AlertRuleSettings(threshold: 300, hold: 60, severity: .warning)

    static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        guard inputs.hasBroker else { return nil }
        return inputs.taskQueues.compactMap { queue in
            guard let oldest = queue.oldest else { return nil }
            let age = max(0, inputs.now - oldest)
            return AlertReading(
                subject: queue.name,
                value: age,
                level: AlertReading.above(settings.threshold, age),
                text: "the oldest message in \(queue.name) has waited for \(queue.oldestIsAtLeast ? "at least " : "")"
                    + Format.duration(age),
                advice: "add workers, or check whether this queue's workers are stuck"
            )
        }
    }

    /// How long messages without a time have waited is counted anew after a while without a monitor.
    static func canTell(_ subject: String, _ inputs: AlertInputs, _ settings: AlertRuleSettings) -> Bool {
        guard let queue = inputs.broker.queue(subject), queue.ready > 0 else { return true }
        return inputs.watched >= settings.threshold || queue.oldest != nil && !queue.oldestIsAtLeast
    }
}
