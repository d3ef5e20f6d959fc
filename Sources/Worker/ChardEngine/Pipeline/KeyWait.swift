import CeleryProtocol

/// Holds a message whose encryption key has not reached this worker yet. Meanwhile the message has no slot, and the
/// health check reports the missing key.
struct KeyWait: EngineComponent {
    /// Ten minutes, which is below RabbitMQ's consumer timeout. A key that never arrives must not fill the queue's
    /// prefetch forever.
    private static let timeoutMicroseconds: Int64 = 600_000_000

    let resources: EngineResources

    /// Waits until the message can be decrypted, or has been requeued.
    ///
    /// - Returns: False if the key is still missing after the timeout. The message then becomes a dead letter.
    func untilKeyArrives(for delivery: Delivery) async -> Bool {
        let deadline = clock.wallTime + Self.timeoutMicroseconds
        let isDone = await retrier.untilDone(delivery, false, "decrypting a message of \(delivery.lane.queue.title)") {
            if let missing = missingKey(of: delivery), clock.wallTime < deadline { throw missing }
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
