import Synchronization

/// Moves due messages to their turn queues. Each queue moves one batch at a time, so its messages keep their order.
final class TurnQueueMover: Sendable {
    private let intake: Intake
    /// The next batch of each queue that is moving one, by the queue's index.
    private let batches = Mutex<[Int: [PriorityDispatch.Entry]]>([:])

    init(_ intake: Intake) { self.intake = intake }

    func move(_ entries: [PriorityDispatch.Entry], lane queueIndex: Int) {
        guard !entries.isEmpty else { return }
        let isIdle = batches.withLock { batches in
            defer { batches[queueIndex, default: []] += entries }
            return batches[queueIndex] == nil
        }
        guard isIdle else { return }

        let broker = intake.parts.broker
        broker.movingCount.add(1)
        broker.inBackground(intake.clock) { [self] in
            while let batch = takeBatch(lane: queueIndex) { await intake.passOn(batch, lane: queueIndex) }
            broker.movingCount.subtract(1)
        }
    }

    /// Returns nil, and marks the queue as idle, if it has no further message.
    private func takeBatch(lane queueIndex: Int) -> [PriorityDispatch.Entry]? {
        batches.withLock { batches in
            guard let batch = batches.removeValue(forKey: queueIndex), !batch.isEmpty else { return nil }
            batches[queueIndex] = []
            return batch
        }
    }
}
