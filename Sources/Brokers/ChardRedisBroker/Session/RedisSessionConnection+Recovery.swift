import ChardIO
import ChardRedis
import Logging

/// Keeps a worker from dropping the only copy of a message: after a flush, and between an acknowledgement and the start.
extension RedisSessionConnection: ConfirmingConnection {
    /// A fetched message. It is kept until Redis has confirmed its settlement.
    struct Copy {
        let json: [UInt8]
        let consumer: RedisConsumer
        let priority: UInt8
    }

    /// A delivery that is acknowledged before its task starts.
    struct Start {
        let channel: RedisChannel
        let tag: UInt64
        /// The name of its run's record.
        let record: String?
    }

    // MARK: Early acknowledgements

    func acknowledgeBeforeStart(_ tag: UInt64, channel: UInt16, record: String?) {
        guard let channel = channels[channel], let held = channel.settle(tag) else { return }
        held.consumer.finishedCount += 1
        settlements.starting.append(held.serial)
        starts[held.serial] = Start(channel: channel, tag: tag, record: record)
    }

    func deleteRecords(_ names: [String]) { settlements.endedRecords += names }

    /// The events for the starts that Redis has confirmed. From now on, their messages are the delegate's alone.
    func takeConfirmedStarts() -> [BrokerEvent] {
        exchange(&confirmedStarts, with: []).compactMap { serial in
            guard let start = starts.removeValue(forKey: serial) else { return nil }
            guard channels[start.channel.number] === start.channel else {
                // The delegate no longer waits for it.
                operations.append(holdCall([serial]))
                requeuedAfterOperations.append(serial)
                return nil
            }
            copies[serial] = nil
            return .mayStart(channel: start.channel.number, tag: start.tag)
        }
    }

    /// Ends the lease. It also requeues the messages whose acknowledgement may have arrived, but which never started.
    var releaseCall: ScriptCall {
        var call = ScriptCall(broker.scripts.releaseLease, lease.id)
        for serial in (Array(starts.keys) + requeuedAfterOperations).sorted(by: >) {
            guard let copy = copies[serial] else { continue }
            call.add(receipt: serial, of: lease)
            call.add(list(of: copy))
            call.add(copy.json)
        }
        return call
    }

    // MARK: Lost data

    private static let messagesPerHoldCall = 100

    /// Call it when Redis does not know the lease, and no reply is due. Throws if other workers have ended it.
    func recoverLease(on link: RedisBrokerLink) throws(BrokerError) {
        let attempt = "restoring the lease"
        if leaseState == .missing {
            let isKnown = try link.call(RedisCommand("EXISTS", broker.keys.returned(by: lease)), attempt).integer == 1
            guard keepsDeliveries, !isKnown else { throw endLease() }
            leaseState = .restoring
        }

        _ = try link.call(ScriptCall(broker.scripts.beginLease, lease.id), attempt)
        let serials = Set(copies.keys).subtracting(settlements.acknowledged).subtracting(confirmedStarts).sorted()
        for first in stride(from: 0, to: serials.count, by: Self.messagesPerHoldCall) {
            _ = try link.call(holdCall(serials[first...].prefix(Self.messagesPerHoldCall)), attempt)
        }

        let queues = RedisQueues(RedisPublisher(link))
        for queue in partitions + prepared.values { try queues.declare(queue) }
        for consumer in consumers where prepared[consumer.queue] == nil && consumer.needsAcknowledgement {
            try queues.declare(consumer.queue, like: nil)
        }

        for property in owned { _ = try link.call(acquireCall(property), attempt) }
        for consumer in consumers { consumer.wantsFetch = true }
        leaseState = .held
        logger.error(
            """
            the broker's Redis at \(url) has lost its data, so queued and delayed tasks are gone; this worker has \
            restored the \(serials.count.counted("message")) that it had received. Turn on appendonly, and give the \
            broker a database that nothing flushes, as Django's cache.clear() does
            """
        )
    }

    /// The call that stores these messages under the lease again.
    private func holdCall(_ serials: some Sequence<Int>) -> ScriptCall {
        var call = ScriptCall(broker.scripts.holdMessages, lease.id)
        for serial in serials {
            guard let copy = copies[serial] else { continue }
            call.add(receipt: serial, of: lease)
            call.add(list(of: copy))
            call.add([UInt8(ascii: "[")] + copy.json + copy.consumer.recordEnd)
        }
        return call
    }

    private func list(of copy: Copy) -> String {
        broker.keys.list(copy.consumer.queue, step: broker.step(of: copy.priority, in: copy.consumer.queue))
    }
}
