import CeleryProtocol

/// Finds out whether a Celery worker consumes a queue too.
struct CeleryConsumerCheck: WorkerComponent {
    let context: WorkerContext

    /// Whether one of a queue's `count` consumers is a Celery worker, on a broker that counts Celery's consumers.
    ///
    /// Only Chard's workers consume the turn queue, so the two counts are compared. A quorum queue also counts Chard's
    /// cancelled consumers while they hold messages.
    ///
    /// - Returns: Nil if the queue has no turn queue.
    func isAmong(_ count: Int, of lane: Lane) async throws(BrokerError) -> Bool? {
        guard let chardConsumers = try await consumers(of: ParkedMessage.turns(of: lane.queue.name)) else { return nil }
        guard chardConsumers < count else { return false }
        // The queue is counted again, because a worker may have yielded between the two counts.
        return try await chardConsumers < consumers(of: lane.queue.name) ?? 0
    }

    func consumers(of queue: String) async throws(BrokerError) -> Int? { try await status(of: queue)?.consumers }

    func status(of queue: String) async throws(BrokerError) -> QueueStatus? {
        try await celery.publisher.status(of: queue, timeout: .seconds(3))
    }

    /// Asks the workers by remote control. Returns true only if a Celery worker of the queue replies.
    func askWorkers(_ lane: Lane) async throws -> Bool {
        guard configuration.worker.remoteControl else { return false }
        let replies = try await celery.control.broadcast("active_queues", .init(timeout: .seconds(1)))
        let nodes = replies.filter { reply in
            let queues = reply.value.arrayValue ?? []
            return queues.contains { $0["name"]?.stringValue == lane.queue.name }
        }

        // Redis counts only Chard's consumers. On other brokers, only this worker is known to be Chard's.
        let countsCelery = celery.broker.capabilities.contains(.celeryConsumers)
        let chardCount = countsCelery ? 1 : try await consumers(of: lane.queue.name)
        guard nodes.count > chardCount ?? 0 else { return false }

        let stats = try await celery.control.broadcast("stats", .init(to: nodes.map(\.node), timeout: .seconds(1)))
        return stats.contains { $0.value["chard"] == nil }
    }
}
