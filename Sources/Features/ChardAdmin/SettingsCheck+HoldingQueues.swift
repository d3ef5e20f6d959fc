import ChardClient
import ChardRabbitMQManagement

extension SettingsCheck {
    /// The queues whose parked or due tasks would get less time than the others.
    ///
    /// A queue keeps the arguments of its first declaration, which may be older than the timeout.
    package static func holdingQueueTimeouts(_ queues: [RabbitMQManagement.Queue]) -> [Finding] {
        let usual = Int(TopologyPlan.defaultConsumerTimeout / .milliseconds(1))
        return queues.compactMap { queue in
            guard let timeout = queue.consumerTimeout, !queue.name.hasPrefix("chard.") else { return nil }
            let prefix = "\(ParkedMessage.holdingQueuePrefix)\(queue.name)."
            let turns = ParkedMessage.turns(of: queue.name)
            let own = queues.filter {
                $0.name == turns || $0.name.hasPrefix(prefix) && Int($0.name.dropFirst(prefix.count)) != nil
            }
            guard let short = own.first(where: { $0.consumerTimeout ?? usual < timeout }) else { return nil }
            let pattern = TopologyPlan.holdingPattern(of: queue.name)
            let fix =
                short.arguments["x-consumer-timeout"] == nil
                ? "set consumer-timeout to \(timeout) in a policy for \(pattern)"
                : "stop the workers, and delete the empty queues that match \(pattern)"
            let text =
                """
                \(short.name) lacks its consumer timeout of \(Duration.milliseconds(timeout).settingText), so RabbitMQ \
                may redeliver a long task that has waited there; \(fix)
                """
            return Finding(.note, "queue \(queue.name)", text)
        }
    }
}
