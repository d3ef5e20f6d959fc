import ChardIO
import Synchronization

/// Sends the outbox's acks and nacks to the broker, and tracks each until the broker has handled it.
///
/// Only the thread that owns the connection uses it: `ConsumerLoop`, or a worker of the simulation.
package final class Acknowledgements {
    /// Identifies a delivery whose task waits for the confirmation of its early acknowledgement.
    private struct Start: Hashable {
        let queueIndex: Int
        let tag: UInt64
    }

    /// The unacknowledged deliveries of each queue, by the queue's index.
    package var trackers: [DeliveryTracker]
    /// The receipts whose acknowledgements are confirmed. The caller removes them.
    package var confirmedReceipts: [UInt64] = []
    /// The tasks that start when their records are written. See `takeUnrecorded`.
    package internal(set) var unrecorded: [Outbox.Item] = []
    /// The names of the records whose runs have ended. The caller deletes those that are not in the broker.
    package var endedRecords: [String] = []
    private let records: RunRecords
    private let lanes: LaneTable
    private let broker: ConsumerHandle
    private let clock: any EngineClock
    private let keepsReceipts: Bool
    /// The pending confirmations of each queue, by the queue's index. No access calls other code, so accesses cannot
    /// overlap and need no check.
    @exclusivity(unchecked) private var confirmations: [Confirmations] = []
    /// The tasks that wait for the confirmation of their early acknowledgement.
    private var starts: [Start: Outbox.Item] = [:]

    package init(_ pool: WorkerPool, _ broker: ConsumerHandle, _ records: RunRecords) {
        self.records = records
        lanes = pool.lanes
        self.broker = broker
        clock = pool.clock
        keepsReceipts = pool.celery.resultStore != nil
        trackers = pool.lanes.all.map { _ in DeliveryTracker() }
    }

    /// How many deliveries have had neither an ack nor a nack.
    package var unanswered: Int { trackers.reduce(0) { $0 + $1.unanswered } }
    /// Whether an acknowledgement waits for its confirmation, or a receipt for its removal.
    package var isConfirming: Bool { !confirmedReceipts.isEmpty || confirmations.contains { !$0.isEmpty } }
    package var hasRecordWork: Bool { !unrecorded.isEmpty || !endedRecords.isEmpty }

    package func isConfirming(lane queueIndex: Int) -> Bool {
        let hasConfirmations = queueIndex < confirmations.count && !confirmations[queueIndex].isEmpty
        return hasConfirmations || starts.keys.contains { $0.queueIndex == queueIndex }
    }

    /// Takes the acks and nacks of messages whose results are stored. They take effect with `flush`.
    ///
    /// - Returns: An error that has ended the connection.
    package func add(_ items: [Outbox.Item], on connection: (any ConsumerConnection)?) -> BrokerError? {
        let lanes = lanes.all
        var failure: BrokerError?
        for item in items {
            let lane = lanes[item.lane]
            // A delivery tag is valid only on the channel that delivered the message.
            let isCurrent = failure == nil && lane.epoch.load(ordering: .relaxed) == item.epoch
            guard item.start == nil else {
                if isCurrent { beginStart(of: item, on: connection) } else { refuseStart(of: item) }
                continue
            }
            if item.receipt != nil || item.cleanup != nil { awaitConfirmation(of: item, isCurrent: isCurrent) }
            if let record = item.record {
                records.end(record.name)
                endedRecords.append(record.name)
            }

            if isCurrent, item.answer == .acknowledge {
                trackers[item.lane].done(item.tag)
            } else if isCurrent, item.answer != .none {
                do throws(BrokerError) {
                    try connection?.reject(item.tag, requeue: item.answer == .requeue, channel: lane.channel)
                    trackers[item.lane].answered(item.tag)
                } catch {
                    failure = error
                }
            }
        }
        return failure
    }

    /// Sends the acknowledgements that are due, all in one go.
    package func flush(on connection: any ConsumerConnection) throws(BrokerError) {
        for queueIndex in trackers.indices where trackers[queueIndex].hasAcknowledgements {
            let channel = lanes[queueIndex].channel
            trackers[queueIndex].takeAcknowledgements { tag, multiple in
                connection.acknowledge(tag, multiple: multiple, channel: channel)
            }
        }
        if records.isInBroker, !endedRecords.isEmpty {
            (connection as? any ConfirmingConnection)?.deleteRecords(exchange(&endedRecords, with: []))
        }
        try connection.flushAcknowledgements()
    }

    /// Asks the broker to confirm what was flushed, and abandons the confirmations of closed channels.
    ///
    /// - Returns: When it should be called again.
    package func confirm(
        on connection: (any ConsumerConnection)?,
        now: MonotonicTime,
        isOpen: (_ lane: Int) -> Bool
    ) throws(BrokerError) -> MonotonicTime {
        for (key, item) in starts where lanes[item.lane].epoch.load(ordering: .relaxed) != item.epoch {
            starts.removeValue(forKey: key)?.start?(false)
        }

        var deadline = MonotonicTime.distantFuture
        for index in confirmations.indices where !confirmations[index].isEmpty {
            let lane = lanes[index]
            guard confirmations[index].epoch == lane.epoch.load(ordering: .relaxed), let connection, isOpen(index)
            else {
                abandonConfirmations(of: index, nextEpoch: lane.epoch.load(ordering: .relaxed))
                continue
            }
            guard let due = confirmations[index].due else { continue }
            // A serial partition's next task waits for the reply.
            guard due <= now || lane.isSerial else {
                deadline = min(deadline, due)
                continue
            }
            confirmations[index].pinged(at: now)
            try connection.ping(channel: lane.channel)
        }
        return deadline
    }

    /// Handles the broker's confirmations. Other events are ignored.
    package func received(_ event: BrokerEvent) {
        switch event {
        case .pong(let channel):
            guard let index = Lane.index(ofChannel: channel), index < confirmations.count else { return }
            let pending = confirmations[index].takeConfirmed()
            confirmedReceipts += pending.receipts
            run(pending.cleanups, isConfirmed: true)
            for var item in pending.starts {
                item.isChannelChecked = true
                unrecorded.append(item)
            }
        case .mayStart(let channel, let tag):
            guard let index = Lane.index(ofChannel: channel) else { return }
            starts.removeValue(forKey: Start(queueIndex: index, tag: tag))?.start?(true)
        default: break
        }
    }

    // MARK: Tasks that wait for their start

    func isCurrent(_ item: Outbox.Item) -> Bool { lanes[item.lane].epoch.load(ordering: .relaxed) == item.epoch }

    private func beginStart(of item: Outbox.Item, on connection: (any ConsumerConnection)?) {
        guard records.isInBroker else { return awaitRecord(of: item) }
        guard let connection = connection as? any ConfirmingConnection else { return refuseStart(of: item) }
        if item.cleanup != nil { awaitConfirmation(of: item, isCurrent: true) }
        connection.acknowledgeBeforeStart(item.tag, channel: lanes[item.lane].channel, record: item.record?.name)
        trackers[item.lane].answered(item.tag)
        let replaced = starts.updateValue(item, forKey: Start(queueIndex: item.lane, tag: item.tag))
        replaced?.start?(false)
    }

    /// Ends the wait of a task whose message the broker delivers again.
    func refuseStart(of item: Outbox.Item) {
        awaitConfirmation(of: item, isCurrent: false)
        item.start?(false)
    }

    func checkChannel(beforeStartOf item: Outbox.Item) {
        guard isCurrent(item) else { return refuseStart(of: item) }
        prepareConfirmations(for: item)
        confirmations[item.lane].add(start: item)
    }

    // MARK: Confirmations

    private func awaitConfirmation(of item: Outbox.Item, isCurrent: Bool) {
        guard isCurrent else { return run(item.cleanup.map { [$0] } ?? [], isConfirmed: false) }
        prepareConfirmations(for: item)
        confirmations[item.lane].add(receipt: keepsReceipts ? item.receipt : nil, cleanup: item.cleanup)
    }

    @inline(__always)
    private func prepareConfirmations(for item: Outbox.Item) {
        while confirmations.count <= item.lane { confirmations.append(Confirmations(epoch: item.epoch)) }
        if confirmations[item.lane].epoch != item.epoch { abandonConfirmations(of: item.lane, nextEpoch: item.epoch) }
    }

    private func abandonConfirmations(of queueIndex: Int, nextEpoch: Int) {
        let abandoned = exchange(&confirmations[queueIndex], with: Confirmations(epoch: nextEpoch))
        run(abandoned.cleanups, isConfirmed: false)
        for item in abandoned.starts { refuseStart(of: item) }
    }

    private func run(_ cleanups: [Cleanup], isConfirmed: Bool) {
        for cleanup in cleanups { broker.inBackground(clock) { await cleanup(isConfirmed) } }
    }
}
