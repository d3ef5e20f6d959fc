import ChardHTTP

/// The broker, or its management API where one is configured, does not answer.
enum BrokerSilentRule: AlertRule {
    static let name = "broker-silent"
    static let summary = "The broker or its management API does not answer, so that queues can't be watched"
    static let unit = AlertUnit.flag
    static let defaults = AlertRuleSettings(hold: 60, severity: .critical)

    static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        // Nobody has asked it yet.
        guard inputs.broker.time > 0 || inputs.broker.problem != nil else { return nil }
        guard let problem = inputs.broker.problem, !inputs.isAMQPEnough else { return [] }
        return [
            AlertReading(
                subject: "",
                value: 1,
                level: .bad,
                text: "the broker can't be watched: \(problem.prefix(300))",
                advice: "look whether the broker runs, and at management.url"
            )
        ]
    }
}

/// A node of the broker's cluster that does not run.
enum BrokerNodeRule: AlertRule {
    static let name = "broker-node"
    static let summary = "A node of the broker's cluster that does not run, or has lost sight of others"
    static let unit = AlertUnit.flag
    static let defaults = AlertRuleSettings(hold: 10, severity: .critical)

    static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        guard inputs.hasBroker else { return nil }
        return inputs.broker.nodes.map { node in
            let parted = node.partitions ?? []
            return AlertReading(
                subject: node.name,
                value: node.running && parted.isEmpty ? 0 : 1,
                level: node.running && parted.isEmpty ? .good : .bad,
                text: !node.running
                    ? "the broker's node \(node.name) does not run"
                    : parted.isEmpty
                        ? "the broker's node \(node.name) runs"
                        : "the broker's node \(node.name) has lost sight of \(parted.joined(separator: ", "))",
                advice: "start it again, or take it out of the cluster"
            )
        }
    }
}

/// The broker takes no messages.
enum BrokerAlarmRule: AlertRule {
    static let name = "broker-alarm"
    static let summary = "An alarm of the broker (memory or disk): it takes no messages while one is in force"
    static let unit = AlertUnit.flag
    static let defaults = AlertRuleSettings(hold: 0, severity: .critical)

    static func readings(_ inputs: AlertInputs, _ settings: AlertRuleSettings) -> [AlertReading]? {
        guard inputs.hasBroker else { return nil }
        return inputs.broker.alarms.map { alarm in
            AlertReading(
                subject: String(alarm.prefix(200)),
                value: 1,
                level: .bad,
                text: "the broker has an alarm: \(alarm.prefix(300))",
                advice: "free memory or disk at the broker; publishers wait meanwhile"
            )
        }
    }
}
