import ChardHTTP
import ChardMonitorModel
import ChardRabbitMQManagement

/// The broker, or its management API if one is configured, does not respond.
package enum BrokerSilentRule: AlertRule {
    package static let name = "broker-silent"
    package static let summary = "The broker does not respond or reports no metrics, so queues cannot be monitored"
    package static let defaults = AlertRuleSettings(hold: 60, severity: .critical)

    package static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        // Nothing is known until the broker has been polled once.
        guard inputs.broker.time > 0 || inputs.broker.problem != nil else { return nil }
        guard let problem = inputs.broker.problem, !inputs.isAMQPEnough else { return [] }
        return [
            AlertReading(
                subject: "",
                value: 1,
                level: .bad,
                text: "cannot monitor the broker: \(problem.prefix(300))",
                advice: "check that the broker is running and that "
                    + "\(inputs.broker.redis == nil ? "management.url" : "broker.url") is correct"
            )
        ]
    }
}

/// A node of the broker's cluster is down.
package enum BrokerNodeRule: AlertRule {
    package static let name = "broker-node"
    package static let summary = "A broker node is down or partitioned"
    package static let defaults = AlertRuleSettings(hold: 10, severity: .critical)

    package static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        guard inputs.hasBroker else { return nil }
        return inputs.broker.nodes.map { node in
            let partitions = node.partitions ?? []
            let isHealthy = node.running && partitions.isEmpty
            let text =
                if !node.running {
                    "broker node \(node.name) is down"
                } else if partitions.isEmpty {
                    "broker node \(node.name) is running"
                } else {
                    "broker node \(node.name) is partitioned from \(partitions.joined(separator: ", "))"
                }
            return AlertReading(
                subject: node.name,
                value: isHealthy ? 0 : 1,
                level: isHealthy ? .good : .bad,
                text: text,
                advice: "restart the node, or remove it from the cluster"
            )
        }
    }
}

/// A resource alarm blocks publishers.
package enum BrokerAlarmRule: AlertRule {
    package static let name = "broker-alarm"
    package static let summary = "The broker has a memory or disk alarm, which blocks publishers"
    package static let defaults = AlertRuleSettings(hold: 0, severity: .critical)

    package static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        guard inputs.hasBroker else { return nil }
        return inputs.broker.alarms.map { alarm in
            AlertReading(
                subject: String(alarm.prefix(200)),
                value: 1,
                level: .bad,
                text: "the broker has an alarm: \(alarm.prefix(300))",
                advice: "free memory or disk space on the broker to unblock publishers"
            )
        }
    }
}
