import ChardMonitorModel

/// A service that has as many replicas as it may have, while more and more waits for them.
package enum AutoscalerLimitRule: AlertRule {
    package static let name = "autoscaler-limit"
    package static let summary = "A service is at its maximum number of replicas and its backlog has grown over five minutes"
    package static let defaults = AlertRuleSettings(hold: 60, severity: .warning)
    /// Seconds.
    package static let window = 300.0

    package static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        inputs.scaled?.services.map { service in
            let waiting = service.metrics["queue_length"] ?? 0
            let before = inputs.scaled?.waitingBefore[service.name]
            let isFull = service.replicas >= service.maximum && waiting > 0
            let isGrowing = before.map { waiting > $0 } ?? false
            return AlertReading(
                subject: service.name,
                value: isFull && isGrowing ? 1 : 0,
                level: !isFull ? .good : isGrowing ? .bad : .near,
                text: "\(service.name) is at its maximum of \(Format.number(service.maximum, "replica")), and its "
                    + "backlog has grown to \(AlertUnit.messages.text(waiting)) in the last five minutes",
                advice: "raise its maximum under autoscale, or check why its tasks are slow"
            )
        }
    }
}
