import CeleryWorker
import ChardAdmin
import ChardMonitorModel

/// Delayed tasks that are due, but that the broker does not pass on to their queue.
enum StuckDelaysRule: AlertRule {
    static let name = "delays-stuck"
    static let summary = "Delayed tasks are due, but have been stuck in a delay queue for 20 s"
    static let defaults = AlertRuleSettings(hold: 0, severity: .warning)

    static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        guard inputs.hasBroker, !inputs.broker.isPartial else { return nil }
        return inputs.broker.stuckDelays.map { queue in
            AlertReading(subject: queue.name, value: 1, level: .bad, text: queue.text, advice: queue.advice)
        }
    }
}
