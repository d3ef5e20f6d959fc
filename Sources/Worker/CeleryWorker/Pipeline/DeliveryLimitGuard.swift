import CeleryProtocol
import ChardIO
import Logging
import Synchronization

/// Republishes messages before a quorum queue's delivery limit drops them.
///
/// The limit is 20 by default since RabbitMQ 4.0. It also counts messages that were only prefetched by a worker that
/// exited, and up to 4.2 every requeue. A copy at the end of the queue starts from zero. It is marked as a redelivery,
/// so that `RecordGate` still counts its starts.
struct DeliveryLimitGuard: WorkerComponent {
    let context: WorkerContext
    let outbox: Outbox

    /// The delivery count at which a message is republished. It is a quarter of the broker's limit, which leaves room
    /// for failed attempts.
    private static let maxDeliveries = 5
    /// The count is higher for partitions, because republishing changes their order.
    private static let maxPartitionDeliveries = 15
    private static let timeout = Duration.seconds(5)
    private static let countHeader = Array("x-delivery-count".utf8)

    /// The indices of the messages to republish before any task of the batch starts, since that may crash the worker.
    func indices(of batch: DeliveryBatch, lanes: [Lane]) -> Set<Int> {
        var nearLimit: Set<Int> = []
        for (index, delivery) in batch.deliveries.enumerated() where delivery.redelivered {
            guard let queueIndex = Lane.index(ofChannel: delivery.channel), queueIndex < lanes.count else { continue }
            guard let count = Self.deliveryCount(of: batch.bytes[delivery.properties]) else { continue }

            let limit = lanes[queueIndex].isPartition ? Self.maxPartitionDeliveries : Self.maxDeliveries
            if count >= limit { nearLimit.insert(index) }
        }
        return nearLimit
    }

    /// A quorum queue's delivery count, or nil for other queues. The header's name is searched first, which is cheaper
    /// than decoding.
    private static func deliveryCount(of properties: ArraySlice<UInt8>) -> Int? {
        guard properties.firstRange(of: countHeader) != nil else { return nil }
        let headers = try? BasicProperties(decoding: Array(properties)).headers
        guard case .int(let count)? = headers?["x-delivery-count"] else { return nil }
        return count
    }

    /// Publishes copies and acknowledges the originals. Returns the indices for which that succeeded.
    func renew(_ nearLimit: [Int: Delivery]) async -> Set<Int> {
        let indices = nearLimit.keys.sorted()
        var renewed = nearLimit
        do {
            let copies = try indices.compactMap { nearLimit[$0] }.map { delivery in
                var copy = try delivery.copy(at: context)
                if let queue = delivery.orderedRetryQueue { copy.routingKey = queue }
                return copy
            }
            // A full queue may accept some of them, and those must not run here too.
            let failures = await celery.publisher.failures(of: copies, timeout: Self.timeout)
            for failure in failures { renewed[indices[failure.index]] = nil }
            if let error = failures.first?.error { logFailure(count: failures.count, error: error) }
        } catch {
            logFailure(count: nearLimit.count, error: error)
            return []
        }

        let limit = Self.maxDeliveries
        logger.debug(
            "moved \(renewed.count.counted("message")) to the end of the queue after \(limit) or more redeliveries"
        )
        for delivery in renewed.values { outbox.append(delivery, .acknowledge) }
        outbox.flush()
        return Set(renewed.keys)
    }

    private func logFailure(count: Int, error: any Error) {
        logger.warning("cannot republish \(count.counted("message")) after many redeliveries: \(error)")
    }
}

extension ConsumerLoop {
    /// Republishes the messages that are near the limit in the background. The rest of the batch waits until that is
    /// done.
    func renew(_ nearLimit: Set<Int>, of batch: DeliveryBatch, _ lanes: [Lane]) {
        let epochs = lanes.map { $0.epoch.load(ordering: .relaxed) }
        var deliveries: [Int: Delivery] = [:]
        for index in nearLimit {
            guard let queueIndex = Lane.index(ofChannel: batch.deliveries[index].channel) else { continue }
            let entry = PriorityDispatch.Entry(batch: batch, index: index, epoch: epochs[queueIndex])
            deliveries[index] = Delivery(entry, lane: lanes[queueIndex])
        }

        Task { [limitGuard = parts.worn, broker = parts.broker, deliveries] in
            let renewed = await limitGuard.renew(deliveries)
            broker.submit(.start(RepublishedBatch(batch: batch, renewed: renewed, epochs: epochs)))
        }
    }

    /// Starts the messages of a batch that were not republished, or requeues them during a shutdown.
    func start(_ republished: RepublishedBatch) {
        let lanes = parts.pool.lanes.all
        // The broker redelivers the messages of a closed connection.
        let closedQueues = republished.epochs.indices.filter { index in
            lanes[index].epoch.load(ordering: .relaxed) != republished.epochs[index]
        }

        if isDraining {
            requeueRest(of: republished, except: closedQueues)
        } else {
            let skipped = releases.skipped.union(closedQueues)
            parts.intake.receive(republished.batch, lanes: lanes, without: skipped, except: republished.renewed)
            giveBackOfFullLanes(lanes)
        }
    }

    private func requeueRest(of republished: RepublishedBatch, except closedQueues: [Int]) {
        for (index, delivery) in republished.batch.deliveries.enumerated() where !republished.renewed.contains(index) {
            guard let queueIndex = Lane.index(ofChannel: delivery.channel) else { continue }
            if !closedQueues.contains(queueIndex) { giveBack(delivery.deliveryTag, channel: delivery.channel) }
        }
    }
}
