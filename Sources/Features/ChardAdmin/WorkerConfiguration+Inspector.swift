import ChardRabbitMQManagement

extension WorkerConfiguration {
    /// Nil if the settings give no way to measure all queues.
    package func makeQueueInspector() -> (any QueueInspector)? { ManagementInspector(self) }
}
