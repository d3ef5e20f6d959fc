import CeleryProtocol

/// Holds a message whose encryption key has not reached this worker yet. Meanwhile it has no slot, and health reports it.
struct KeyWait: EngineComponent {
    /// Below RabbitMQ's consumer timeout. A key that is gone for good must not fill the queue's prefetch forever.
    private static let limit: Int64 = 600_000_000

    let resources: EngineResources

    /// - Returns: False if the key is still missing after the limit. The message then becomes a dead letter.
    func untilKeyArrives(for delivery: Delivery) async -> Bool {
        let end = clock.wallTime + Self.limit
        let isDone = await retrier.untilDone(delivery, false, "decrypting a message of \(delivery.lane.queue.title)") {
            if let missing = missingKey(of: delivery), clock.wallTime < end { throw missing }
        }
        return !isDone || missingKey(of: delivery) == nil
    }

    private func missingKey(of delivery: Delivery) -> MissingKey? {
        do {
            _ = try context.decode(delivery)
            return nil
        } catch {
            return error.envelopeFault == .cipher(isTemporary: true) ? MissingKey(description: error.reason) : nil
        }
    }
}
