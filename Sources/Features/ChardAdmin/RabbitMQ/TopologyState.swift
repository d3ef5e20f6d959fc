import ChardHTTP
import ChardRabbitMQManagement

/// What a broker has, as its management API tells.
package struct TopologyState: Sendable, Hashable {
    package var exchanges: [RabbitMQManagement.Exchange] = []
    package var queues: [RabbitMQManagement.Queue] = []
    package var bindings: [RabbitMQManagement.Binding] = []
    package var policies: [RabbitMQManagement.Policy] = []

    /// What RabbitMQ makes of a queue that is declared without a type; nil: classic.
    package var defaultQueueType: String?

    package init() {}

    package init(management: RabbitMQManagement, virtualHost: String) async throws(ManagementError) {
        exchanges = try await management.exchanges(virtualHost: virtualHost)
        queues = try await management.queues(virtualHost: virtualHost)
        bindings = try await management.bindings(virtualHost: virtualHost)
        defaultQueueType = try await management.defaultQueueType(virtualHost: virtualHost)
        policies = try await management.policies(virtualHost: virtualHost)
    }
}
