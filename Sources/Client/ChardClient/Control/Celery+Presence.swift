import CeleryProtocol
import ChardRedisBroker

extension Celery {
    /// Whether a worker that is not among `repliers` may hold messages of a queue. Only Redis can give true.
    ///
    /// Redis does not know which queues Celery's workers consume, so any worker that listens and does not reply counts.
    package func mayHaveSilentHolder(of queue: String, besides repliers: Set<String>) async -> Bool {
        guard !broker.capabilities.contains(.celeryConsumers) else { return false }
        guard configuration.worker.remoteControl else { return true }
        do {
            guard let listeners = try await countControlListeners(unlessAbandoned: queue) else { return true }
            guard listeners > repliers.count else { return false }

            // Several workers may have the same name, so count the replies rather than the names.
            let replies = try await control.broadcast("ping", .init(timeout: .seconds(1), limit: listeners))
            return replies.count { repliers.contains($0.node) } < listeners
        } catch {
            troubles.note("counting the workers", error, isBypassed: true)
            return true
        }
    }

    /// Counts the workers that listen for control commands, by sending a ping that is addressed to none of them.
    ///
    /// - Returns: Nil if a dead worker holds messages of the queue.
    private func countControlListeners(unlessAbandoned queue: String) async throws -> Int? {
        var request = ControlRequest("ping", arguments: [:])
        request.destination = ["nobody"]
        let exchange = configuration.exchanges.requests
        let message = try ControlSigning(configuration).message(for: request, expires: 0, exchange: exchange)
        return try await publisher.perform(timeout: .seconds(5)) { (queues) throws(BrokerError) -> Int? in
            guard let redis = queues as? any RedisPresence else { return 0 }
            return try redis.hasAbandonedMessages(in: queue) ? nil : try redis.countReceivers(of: message)
        }
    }
}
