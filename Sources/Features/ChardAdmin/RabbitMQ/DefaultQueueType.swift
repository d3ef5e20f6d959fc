import ChardHTTP
import ChardRabbitMQManagement

/// The type that RabbitMQ gives to queues that are declared without one. With `quorum`, what plain clients declare is
/// replicated, and none of them has to change.
extension TopologyState {
    /// Queues of another type that plain clients declare. RabbitMQ would refuse them once the default was `type`, since a queue
    /// keeps the type that it has.
    package func queuesRefused(withDefault type: QueueSettings.Kind) -> [String] {
        queues.filter {
            $0.durable && !$0.autoDelete && $0.exclusive != true && ($0.type ?? "classic") != type.rawValue
                && $0.declaredArguments(defaultType: defaultQueueType).isEmpty
        }.map(\.name).sorted()
    }
}

extension TopologyPlan {
    /// Sets the default, unless it would make a client's declaration fail.
    package static func setDefaultQueueType(
        _ type: QueueSettings.Kind,
        through management: RabbitMQManagement,
        virtualHost: String
    ) async throws(ManagementError) -> Step {
        let subject = "default type of queues"
        func failed(_ why: String) -> Step { Step(subject: subject, outcome: .failed, detail: why) }
        var found = TopologyState()
        found.defaultQueueType = try await management.defaultQueueType(virtualHost: virtualHost)
        if found.defaultQueueType ?? "classic" == type.rawValue { return Step(subject: subject, outcome: .unchanged) }
        found.queues = try await management.queues(virtualHost: virtualHost)
        let refused = found.queuesRefused(withDefault: type)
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
