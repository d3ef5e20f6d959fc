import CeleryProtocol
import ChardCrypto
import ChardIO
import Synchronization

/// One message that the broker lent us, until it is answered.
package final class Delivery: Sendable {
    private let entry: PriorityDispatch.Entry
    let lane: Lane
    /// False while it is sent to wait elsewhere from among the prefetched messages.
    let hasSlot: Bool
    /// Whether it comes from the record of a lost run, so that the broker gets no answer and cannot take it back.
    let isRecorded: Bool
    /// The lease that takes the broker's place, where the task has one.
    package let hold: LeaseHold?

    package init(_ entry: PriorityDispatch.Entry, lane: Lane, hasSlot: Bool = true) {
        self.entry = entry
        self.lane = lane
        self.hasSlot = hasSlot
        isRecorded = false
        hold = nil
    }

    /// The message in the record of a lost run.
    init(recorded batch: DeliveryBatch, lane: Lane) {
        entry = PriorityDispatch.Entry(batch: batch, index: 0, epoch: Lane.noEpoch)
        self.lane = lane
        hasSlot = false
        isRecorded = true
        hold = nil
    }

    /// The same message, under a lease that is still to be taken.
    init(_ delivery: Delivery, hold: LeaseHold) {
        entry = delivery.entry
        lane = delivery.lane
        hasSlot = true
        isRecorded = false
        self.hold = hold
    }

    var batch: DeliveryBatch { entry.batch }
    var index: Int { entry.index }
    var epoch: Int { entry.epoch }
    /// Set if its line has a turn. Its needs are unknown if it was parked.
    var turn: Turn? { entry.turn }
    var needs: Needs? { entry.needs }
    var contest: PriorityDispatch.Entry.Contest? { entry.contest }
    /// Whether monitors have been told that it is here.
    var isAnnounced: Bool { entry.isAnnounced }
    /// See ``GateRecord/mayHaveCopy``.
    var mayHaveCopy: Bool { entry.passed.mayHaveCopy }
    /// Its place in the order of its lane.
    var number: Int { entry.number }
    /// The one that it was fetched from.
    var holdingQueue: Int32? { entry.holdingQueue }
    var receivedAt: MonotonicTime? { entry.receivedAt }

    package var frame: BrokerDelivery { batch.deliveries[index] }

    /// The same delivery once more, marked as the broker would mark it, to run before all that wait.
    var redelivery: PriorityDispatch.Entry {
        var frame = frame
        frame.redelivered = true
        let batch = DeliveryBatch(bytes: batch.bytes, deliveries: [frame])
        var again = PriorityDispatch.Entry(batch: batch, index: 0, epoch: epoch, receivedAt: receivedAt)
        again.rank = .first
        return again
    }

    /// The message as a `StoredMessage`.
    func stored(encryptedWith keys: KeyRing?) -> [UInt8] {
        StoredMessage.encode(
            exchange: exchange,
            routingKey: routingKey,
            properties: batch.bytes[frame.properties],
            body: batch.bytes[frame.body],
            keys: keys
        )
    }

    /// Whether the message is ours: an acknowledgement would still reach the broker, or its lease holds.
    package var isCurrent: Bool {
        if let hold, !hold.isWaiting { return hold.isHeld }
        return lane.epoch.load(ordering: .relaxed) == epoch || isRecorded
    }

    /// Whether other tasks may use its slot while it waits for a confirm. Partitions and leases depend on the slot.
    var mayLendSlot: Bool { !lane.isPartition && hold == nil }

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
