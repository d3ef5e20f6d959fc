import CeleryProtocol
import ChardIO
import Logging
import Synchronization

/// Messages that came back so often that their queue is about to drop them.
///
/// Quorum queues count how often a message was returned, and drop it at a limit: 20 since RabbitMQ 4.0 where no policy says
/// otherwise. They count what merely waited at a worker that ended, and up to 4.2 what a worker gave back. So a message gets a
/// new life in time: its copy goes to the end of the queue. How often a task was *started* is counted elsewhere
/// (`mayStart`), and the copy says that it may have been.
struct WornMessages: WorkerPart {
    let site: WorkerSite
    let outbox: Outbox

    /// So many returns are a quarter of the broker's limit; each renewal has the rest of it to succeed.
    private static let mostReturns = 5
    /// The order of a partition's messages is to be kept for as long as it can be.
    private static let mostReturnsInOrder = 15
    private static let patience = Duration.seconds(5)
    private static let countHeader = Array("x-delivery-count".utf8)

    /// The indices of those that are to be renewed before anything of the batch begins: it may end this worker, too.
    func indices(of batch: DeliveryBatch, lanes: [Lane]) -> Set<Int> {
        var worn: Set<Int> = []
        for (index, delivery) in batch.deliveries.enumerated() where delivery.redelivered {
            guard let lane = Lane.index(ofChannel: delivery.channel), lane < lanes.count,
                let count = Self.returns(of: batch.bytes[delivery.properties])
            else { continue }
            if count >= (lanes[lane].isPartition ? Self.mostReturnsInOrder : Self.mostReturns) { worn.insert(index) }
        }
        return worn
    }

    /// What a quorum queue has counted; nil from other queues.
    private static func returns(of properties: ArraySlice<UInt8>) -> Int? {
        guard properties.firstRange(of: countHeader) != nil,
            case .int(let count)? = try? BasicProperties(decoding: Array(properties)).headers?["x-delivery-count"]
        else { return nil }
        return count
    }

    /// Publishes copies and acknowledges the messages; returns those of which that is done.
    func renew(_ worn: [Int: Delivery]) async -> Set<Int> {
        do {
            let copies = try worn.sorted { $0.key < $1.key }.map { BrokerMessage(try $0.value.copy(at: site)) }
            try await celery.publish(copies, timeout: Self.patience)
        } catch {
            logger.warning("cannot republish \(worn.count.counted("message")) after many redeliveries: \(error)")
            return []
        }
        logger.debug(
            "moved \(worn.count.counted("message")) to the end of the queue after \(Self.mostReturns) or more redeliveries"
        )
        for delivery in worn.values { outbox.append(delivery, .acknowledge) }
        outbox.flush()
        return Set(worn.keys)
    }
}

extension ConsumerLoop {
    func renew(_ worn: Set<Int>, of batch: DeliveryBatch, _ lanes: [Lane]) {
        let epochs = lanes.map { $0.epoch.load(ordering: .relaxed) }
        var deliveries: [Int: Delivery] = [:]
        for index in worn {
            guard let lane = Lane.index(ofChannel: batch.deliveries[index].channel) else { continue }
            let entry = PriorityDispatch.Entry(batch: batch, index: index, epoch: epochs[lane])
            deliveries[index] = Delivery(entry, lane: lanes[lane])
        }
        Task { [worn = parts.worn, broker = parts.broker, deliveries] in
            let renewed = await worn.renew(deliveries)
            broker.submit(.start(RenewedBatch(batch: batch, renewed: renewed, epochs: epochs)))
        }
    }

    func start(_ renewed: RenewedBatch) {
        let lanes = parts.pool.lanes.all
        // What came over a connection that is gone is delivered again.
        let gone = renewed.epochs.indices.filter { lanes[$0].epoch.load(ordering: .relaxed) != renewed.epochs[$0] }
        guard isDraining else {
            let skipped = releases.skipped.union(gone)
            parts.pool.runners.push(renewed.batch, lanes: lanes, without: skipped, except: renewed.renewed, at: .now)
            return giveBackOfFullLanes(lanes)
        }
        for (index, delivery) in renewed.batch.deliveries.enumerated() where !renewed.renewed.contains(index) {
            guard let lane = Lane.index(ofChannel: delivery.channel), !gone.contains(lane) else { continue }
            giveBack(delivery.deliveryTag, channel: delivery.channel)
        }
    }
}
