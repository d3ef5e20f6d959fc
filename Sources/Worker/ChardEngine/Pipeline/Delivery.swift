import CeleryProtocol
import ChardIO
import Synchronization

/// One message that the broker lent us, until it is answered.
package struct Delivery: Sendable {
    let batch: DeliveryBatch
    let index: Int
    let epoch: Int
    let lane: Lane
    /// Set if its line has a turn. Its needs are unknown if it was parked.
    let turn: Turn?
    let needs: Needs?
    let contest: PriorityDispatch.Entry.Contest?
    /// False while it is sent to wait elsewhere from among the prefetched messages.
    var hasSlot = true
    /// Whether monitors have been told that it is here.
    let isAnnounced: Bool
    /// Its place in the order of its lane.
    let number: Int
    /// The one that it was fetched from.
    let holdingQueue: Int32?
    let receivedAt: MonotonicTime?
    /// The lease that takes the broker's place, where the task has one.
    package let hold: LeaseHold?

    package init(_ entry: PriorityDispatch.Entry, lane: Lane) {
        batch = entry.batch
        index = entry.index
        epoch = entry.epoch
        turn = entry.turn
        contest = entry.contest
        isAnnounced = entry.isAnnounced
        number = entry.number
        holdingQueue = entry.holdingQueue
        needs = entry.needs
        receivedAt = entry.receivedAt
        self.lane = lane
        hold = nil
    }

    /// The same message, under a lease that is still to be taken.
    init(_ delivery: Delivery, hold: LeaseHold) {
        batch = delivery.batch
        index = delivery.index
        epoch = delivery.epoch
        lane = delivery.lane
        turn = delivery.turn
        contest = delivery.contest
        isAnnounced = delivery.isAnnounced
        number = delivery.number
        holdingQueue = delivery.holdingQueue
        needs = delivery.needs
        receivedAt = delivery.receivedAt
        self.hold = hold
    }

    package var frame: BrokerDelivery { batch.deliveries[index] }

    /// The same delivery once more, marked as the broker would mark it, to run before all that wait.
    var redelivery: PriorityDispatch.Entry {
        var frame = frame
        frame.redelivered = true
        let batch = DeliveryBatch(bytes: batch.bytes, deliveries: [frame])
        var entry = PriorityDispatch.Entry(batch: batch, index: 0, epoch: epoch, receivedAt: receivedAt)
        entry.rank = .first
        return entry
    }

    /// Whether the message is ours: an acknowledgement would still reach the broker, or its lease holds.
    package var isCurrent: Bool {
        if let hold, !hold.isWaiting { return hold.isHeld }
        return lane.epoch.load(ordering: .relaxed) == epoch
    }

    /// Whether it came through the turn queue.
    var isTurn: Bool { lane.isTurn(batch, index) }

    /// One that has waited came by a queue of its own, which is nobody's business.
    var routingKey: String {
        let hasWaited = frame.origin != .queue && frame.origin != .due || isTurn
        return hasWaited ? lane.queue.name : String(decoding: batch.bytes[frame.routingKey], as: UTF8.self)
    }
    var exchange: String { String(decoding: batch.bytes[frame.exchange], as: UTF8.self) }

    var info: DeliveryInfo {
        // Celery publishes through the default exchange, where the routing key is the queue's name.
        let key = frame.routingKey
        let (bytes, name) = (batch.bytes, lane.nameBytes)
        let isQueueName = TaskMessage.equal(bytes.span.extracting(key), name.span)
        return DeliveryInfo(
            exchange: frame.exchange.isEmpty ? "" : exchange,
            routingKey: isQueueName ? lane.queue.name : routingKey,
            redelivered: frame.redelivered
        )
    }
}
