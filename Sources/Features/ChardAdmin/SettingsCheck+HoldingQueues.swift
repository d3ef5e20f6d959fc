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
            let related = holdingAndTurnQueues(of: queue.name, among: queues)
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

    private static func holdingAndTurnQueues(
        of queue: String,
        among queues: [RabbitMQManagement.Queue]
    ) -> [RabbitMQManagement.Queue] {
        let turnQueue = ParkedMessage.turns(of: queue)
        let holdingPrefix = "\(ParkedMessage.holdingQueuePrefix)\(queue)."
        return queues.filter { candidate in
            if candidate.name == turnQueue { return true }
            return candidate.name.hasPrefix(holdingPrefix) && Int(candidate.name.dropFirst(holdingPrefix.count)) != nil
        }
    }
}
