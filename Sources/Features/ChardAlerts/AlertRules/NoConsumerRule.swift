import ChardMonitorModel

/// Messages that nobody will ever take.
package enum NoConsumerRule: AlertRule {
    package static let name = "no-consumer"
    package static let summary = "Messages in a queue that has no consumer and is not paused"
    package static let unit = AlertUnit.messages
    package static let defaults = AlertRuleSettings(threshold: 0, hold: 60, severity: .critical)

    package static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        guard inputs.hasQueues else { return nil }
        return inputs.taskQueues.filter { $0.hasNoConsumer && !$0.isPaused }.map { queue in
            let waiting = Double(queue.ready)
            return AlertReading(
                subject: queue.name,
                value: waiting,
                level: AlertReading.above(settings.threshold, waiting),
                text: "\(queue.name) holds \(unit.text(waiting)) and has no consumer",
                advice: "start a worker that consumes \(queue.name), or purge the queue"
            )
        }
    }

    package static func canTell(_ subject: String, _ inputs: AlertInputs, _ settings: AlertRuleSettings) -> Bool {
        inputs.broker.queue(subject).map { $0.knowsConsumers || $0.consumers > 0 || $0.ready == 0 } ?? true
    }
}
