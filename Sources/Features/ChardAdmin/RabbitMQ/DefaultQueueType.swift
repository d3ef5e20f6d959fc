import ChardHTTP
import ChardRabbitMQManagement

/// A virtual host's default queue type applies to queues that are declared without one. With `quorum`, the queues of
/// plain clients are replicated, and none of those clients has to change.
extension TopologyState {
    /// The queues of another type that plain clients declare. RabbitMQ would reject their declarations once the default
    /// was `type`, since a queue keeps the type that it has.
    package func queuesRefused(withDefault type: QueueSettings.Kind) -> [String] {
        let conflicting = queues.filter { queue in
            let isPermanent = queue.durable && !queue.autoDelete && queue.exclusive != true
            let hasOtherType = (queue.type ?? "classic") != type.rawValue
            return isPermanent && hasOtherType && queue.declaredArguments(defaultType: defaultQueueType).isEmpty
        }
        return conflicting.map(\.name).sorted()
    }
}

extension TopologyPlan {
    /// Sets the default queue type of a virtual host, unless that would make a client's declaration fail.
    package static func setDefaultQueueType(
        _ type: QueueSettings.Kind,
        through management: RabbitMQManagement,
        virtualHost: String
    ) async throws(ManagementError) -> Step {
        let subject = "default type of queues"
        func failed(_ reason: String) -> Step { Step(subject: subject, outcome: .failed, detail: reason) }

        var state = TopologyState()
        state.defaultQueueType = try await management.defaultQueueType(virtualHost: virtualHost)
        if (state.defaultQueueType ?? "classic") == type.rawValue { return Step(subject: subject, outcome: .unchanged) }

        state.queues = try await management.queues(virtualHost: virtualHost)
        let refused = state.queuesRefused(withDefault: type)
        guard refused.isEmpty else {
            let names = refused.prefix(5).joined(separator: ", ") + (refused.count > 5 ? ", …" : "")
            return failed(
                """
                clients that set no queue type could no longer declare \(names), because existing queues do not \
                become \(type.rawValue); empty and delete these queues first, or use another virtual host
                """
            )
        }

        do {
            try await management.setDefaultQueueType(type.rawValue, virtualHost: virtualHost)
        } catch {
            return failed(error.reason)
        }
        guard try await management.defaultQueueType(virtualHost: virtualHost) == type.rawValue else {
            return failed("RabbitMQ did not apply the change; it needs RabbitMQ 3.12 or later")
        }
        return Step(subject: subject, outcome: .created, detail: type.rawValue)
    }
}
