import ChardBroker

/// Measures the queues of one virtual host through the management API.
package struct ManagementInspector: QueueInspector {
    private let management: RabbitMQManagement
    private let virtualHost: String

    /// Returns nil unless `management.url` is set.
    package init?(_ configuration: WorkerConfiguration) {
        guard let client = RabbitMQManagement(configuration.management, timeoutAtMost: .seconds(5)) else { return nil }
        management = client
        virtualHost = configuration.broker.urls.first?.virtualHost ?? "/"
    }

    package func metrics() async throws -> [QueueMetrics] {
        try await management.queues(virtualHost: virtualHost).map(QueueMetrics.init)
    }
}

extension QueueMetrics {
    package init(_ queue: RabbitMQManagement.Queue) {
        self.init(name: queue.name)
        ready = queue.messagesReady
        unacknowledged = queue.messagesUnacknowledged
        consumers = queue.consumers
        // A queue that was never used has no statistics.
        let rates = queue.rates ?? (queue.messages == 0 ? .zero : nil)
        arrivalRate = rates?.published
        finishRate = rates?.acknowledged
        oldestMessage = queue.headMessageTimestamp.map(Double.init)
    }
}
