import ChardMonitorModel

/// Messages that could not be run.
package enum DeadLettersRule: AlertRule {
    package static let name = "dead-letters"
    package static let summary = "Messages dead-lettered in the last ten minutes"
    package static let unit = AlertUnit.messages
    package static let defaults = AlertRuleSettings(threshold: 0, hold: 0, severity: .warning)
    /// Seconds over which the growth is taken.
    package static let window = 600.0

    package static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        guard inputs.hasQueues, let samples = inputs.deadLetters else { return nil }
        return inputs.broker.queues.filter(\.isDeadLetters).map { queue in
            let recent = samples[queue.name]?.filter { $0.time >= inputs.now - window }.map(\.ready).min()
            // Many come into being with their first letter.
            let before = inputs.broker.newQueues.contains(queue.name) ? 0 : recent ?? queue.ready
            let grown = Double(queue.ready - min(before, queue.ready))
            return AlertReading(
                subject: queue.name,
                value: grown,
                level: AlertReading.above(settings.threshold, grown),
                text:
                    "\(queue.name) has grown by \(unit.text(grown)) in ten minutes and holds \(Format.count(queue.ready))",
                advice: "check the reasons on the Dead letters page, fix the cause and requeue"
            )
        }
    }

    /// Which queues came with their first letter is forgotten.
    package static func canTell(_ subject: String, _ inputs: AlertInputs, _ settings: AlertRuleSettings) -> Bool {
        inputs.watched >= window || inputs.broker.queue(subject).map { $0.ready == 0 } ?? true
    }
}
