import CeleryProtocol
import ChardIO
import Synchronization

/// One message that the broker lent us, until it is answered.
package struct Delivery: Sendable {
    let batch: DeliveryBatch
    let index: Int
    let epoch: Int
    let lane: Lane
    /// When the task may start, if its rate is limited and it has waited here.
    let reservation: RateReservation?
    /// Whether monitors have been told that it is here.
    let isAnnounced: Bool
    /// Its place among those that may have to wait for their turn; see `ParkingOrder`.
    let ticket: Int?
    let receivedAt: MonotonicTime?
    /// The lease that takes the broker's place, where the task has one.
    package let hold: LeaseHold?

    package init(_ entry: PriorityDispatch.Entry, lane: Lane) {
        batch = entry.batch
        index = entry.index
        epoch = entry.epoch
        reservation = entry.reservation
        isAnnounced = entry.isAnnounced
        ticket = entry.ticket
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
        reservation = delivery.reservation
        isAnnounced = delivery.isAnnounced
        ticket = delivery.ticket
        receivedAt = delivery.receivedAt
        self.hold = hold
    }

    var frame: BrokerDelivery { batch.deliveries[index] }

    /// The same delivery once more, marked as the broker would mark it, to run before all that wait.
    var redelivery: PriorityDispatch.Entry {
        var frame = frame
        frame.redelivered = true
        let batch = DeliveryBatch(bytes: batch.bytes, deliveries: [frame])
        var entry = PriorityDispatch.Entry(batch: batch, index: 0, epoch: epoch, receivedAt: receivedAt)
        entry.goesFirst = true
        return entry
    }

    /// Whether the message is ours: an acknowledgement would still reach the broker, or its lease holds.
    var isCurrent: Bool {
        if let hold, !hold.isWaiting { return hold.isHeld }
        return lane.epoch.load(ordering: .relaxed) == epoch
    }

    /// Whether it came through the turn queue, with a reserved slot.
    var isTurn: Bool { lane.isTurn(batch, index) }

    /// One that has waited for its turn came by a queue of its own, which is nobody's business.
    var routingKey: String { isTurn ? lane.queue.name : String(decoding: batch.bytes[frame.routingKey], as: UTF8.self) }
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
