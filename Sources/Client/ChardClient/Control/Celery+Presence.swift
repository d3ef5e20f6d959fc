import CeleryProtocol
import ChardRedisBroker

extension Celery {
    /// Whether a worker other than these may hold messages of a queue. Always false unless the broker is Redis.
    ///
    /// Redis does not know the queues of Celery's workers, so any worker that listens and does not reply counts.
    package func mayHaveSilentHolder(of queue: String, besides repliers: Set<String>) async -> Bool {
        guard !broker.capabilities.contains(.celeryConsumers) else { return false }
        guard configuration.worker.remoteControl else { return true }
        do {
            var request = ControlRequest("ping", arguments: [:])
            request.destination = ["nobody"]
            let exchange = configuration.exchanges.requests
            let message = try ControlSigning(configuration).message(for: request, expires: 0, exchange: exchange)
            // Nil if a dead worker holds messages.
            let listeners = try await publisher.perform(timeout: .seconds(5)) { (queues) throws(BrokerError) -> Int? in
                guard let redis = queues as? any RedisPresence else { return 0 }
                return try redis.hasAbandonedMessages(in: queue) ? nil : try redis.countReceivers(of: message)
            }
            guard let listeners else { return true }
            guard listeners > repliers.count else { return false }
            // Several workers may have one name.
            let replies = try await control.broadcast("ping", .init(timeout: .seconds(1), limit: listeners))
            return replies.count { repliers.contains($0.node) } < listeners
        } catch {
            troubles.note("counting the workers", error, isBypassed: true)
            return true
        }
    }
}
