import CeleryProtocol
import Logging

/// Removes the dead letters of tasks that were reported as lost while this worker was cut off, and have ended since.
struct DeadLetterWithdrawal: EngineComponent {
    let resources: EngineResources

    func withdraw(_ runs: [RunName]) async throws {
        // A long dead-letter queue would hold up the worker's own publisher.
        let reader = celery.broker.silentClient(name: "chard dead letters")
        defer { reader.stop() }

        for lane in pool.lanes.all {
            let digests = Set(runs.filter { $0.queue == lane.queue.name }.map(\.digest))
            guard !digests.isEmpty else { continue }
            let queue = lane.queue.deadLetterQueue
            guard let length = try await reader.status(of: queue)?.messages else { continue }
            let count = try await reader.perform {
                [timeout = configuration.broker.publishTimeout] (queues) throws(BrokerError) in
                try Self.remove(digests, amongFirst: length, of: queue, in: queues, timeout: timeout)
            }
            guard count > 0 else { continue }
            logger.warning(
                "removed \(count.counted("dead letter")) from \(queue), whose tasks have ended here after all"
            )
        }
    }

    /// Returns how many it has removed. The other messages return to their places afterwards.
    private static func remove(
        _ digests: Set<String>,
        amongFirst length: Int,
        of queue: String,
        in queues: any QueueAccess,
        timeout: Duration
    ) throws(BrokerError) -> Int {
        var tags: [UInt64] = []
        for _ in 0..<length {
            guard let batch = try queues.take(from: queue), let letter = batch.deliveries.first else { break }
            let digest = RawHeaders(ofProperties: Array(batch.bytes[letter.properties])).text(RunName.header)
            if let digest, digests.contains(digest) {
                tags.append(letter.deliveryTag)
            } else {
                try queues.renewIfNearLimit(batch, in: queue, deliveryLimit: DeliveryLimit.lowest, timeout: timeout)
            }
        }
        try queues.acknowledge(tags)
        return tags.count
    }
}
