import ChardRabbitMQManagement
import ChardRedisBroker

extension WorkerConfiguration {
    /// An inspector for the broker's queues, or nil if the settings give no way to measure all queues.
    ///
    /// - Parameter queues: The queues that the caller needs. Redis has no complete list of its queues.
    package func makeQueueInspector(watching queues: [String] = []) -> (any QueueInspector)? {
        broker.isRedis ? RedisInspector(self, watching: queues) : ManagementInspector(self)
    }
}
