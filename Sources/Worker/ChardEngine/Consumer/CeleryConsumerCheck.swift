import CeleryProtocol

/// Finds out whether a Celery worker consumes a lane's queue too.
struct CeleryConsumerCheck: WorkerComponent {
    let context: WorkerContext

    /// For a broker that counts Celery's consumers. Only Chard's consume the turn queue. Nil if there is none.
    /// A quorum queue also counts Chard's cancelled consumers while they hold messages.
    func isAmong(_ count: Int, of lane: Lane) async throws(BrokerError) -> Bool? {
        guard let chard = try await consumers(of: ParkedMessage.turns(of: lane.queue.name)) else { return nil }
        guard chard < count else { return false }
        // A worker may have yielded in between.
        return try await chard < consumers(of: lane.queue.name) ?? 0
    }

    func consumers(of queue: String) async throws(BrokerError) -> Int? { try await status(of: queue)?.consumers }

    func status(of queue: String) async throws(BrokerError) -> QueueStatus? {
        try await celery.publisher.status(of: queue, timeout: .seconds(3))
    }

    /// False unless one of them replies.
    func askWorkers(_ lane: Lane) async throws -> Bool {
        guard configuration.worker.remoteControl else { return false }
        let nodes = try await celery.control.broadcast("active_queues", .init(timeout: .seconds(1)))
            .filter { $0.value.arrayValue?.contains { $0["name"]?.stringValue == lane.queue.name } == true }
        // Redis counts only Chard's consumers.
        let known = celery.broker.capabilities.contains(.celeryConsumers) ? 1 : try await consumers(of: lane.queue.name)
        guard nodes.count > known ?? 0 else { return false }
        return try await celery.control.broadcast("stats", .init(to: nodes.map(\.node), timeout: .seconds(1)))
            .contains { $0.value["chard"] == nil }
    }
}
