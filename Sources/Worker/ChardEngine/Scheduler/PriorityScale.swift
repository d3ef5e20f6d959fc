import CeleryProtocol

/// Compares the priorities of one queue's messages as its broker does.
struct PriorityScale: Sendable {
    private let redis: RedisBrokerSettings?
    private let highest: Int?

    init(_ queue: QueueSettings, _ broker: BrokerSettings) {
        redis = broker.isRedis ? broker.redis : nil
        highest = queue.maxPriority
    }

    /// The scale that all queues of a Redis broker share.
    init(_ redis: RedisBrokerSettings) {
        self.redis = redis
        highest = nil
    }

    /// The rank of a message in a batch. The higher rank goes first. Nil if the queue has no priorities.
    func rank(_ batch: DeliveryBatch, _ index: Int) -> Int? {
        guard redis != nil || highest != nil else { return nil }
        let priority = BasicProperties.priority(in: batch.bytes, range: batch.deliveries[index].properties) ?? 0
        return redis.map { -$0.step(of: priority) } ?? highest.map { min($0, Int(priority)) }
    }
}
