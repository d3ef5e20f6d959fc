import ChardClient
import ChardRabbitMQManagement

extension SettingsCheck {
    /// Notes about the queues whose holding queues have a shorter consumer timeout, so that parked or due tasks would
    /// get less time than the others.
    ///
    /// A queue keeps the arguments of its first declaration, which may be older than the timeout.
    package static func holdingQueueTimeouts(_ queues: [RabbitMQManagement.Queue]) -> [Finding] {
        let defaultTimeout = Int(TopologyPlan.defaultConsumerTimeout / .milliseconds(1))
        return queues.compactMap { queue in
            guard let timeout = queue.consumerTimeout, !queue.name.hasPrefix("chard.") else { return nil }
            let related = queues.filter { isHoldingOrTurnQueue($0.name, of: queue.name) }
            guard let short = related.first(where: { ($0.consumerTimeout ?? defaultTimeout) < timeout }) else {
                return nil
            }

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

    private static func isHoldingOrTurnQueue(_ name: String, of queue: String) -> Bool {
        if name == ParkedMessage.turns(of: queue) { return true }
        let prefix = "\(ParkedMessage.holdingQueuePrefix)\(queue)."
        return name.hasPrefix(prefix) && Int(name.dropFirst(prefix.count)) != nil
    }
}
