import ChardIO

/// Notices a worker that gets nothing although its queues hold messages, and rebuilds its connection.
///
/// Seen with other workers after a reconnect (celery/celery#8030, #10205): alive, connected, and deaf.
struct ConsumptionWatch {
    /// How long nothing may come before the broker is asked.
    static let patience: Int64 = 30_000_000_000

    private var lastDelivery = MonotonicTime.now
    private var nextCheck = MonotonicTime.now.advanced(byNanoseconds: Self.patience)

    mutating func received() { lastDelivery = .now }

    mutating func reset() { lastDelivery = .now }

    /// Returns when it wants to be called again.
    mutating func turn(_ now: MonotonicTime, _ loop: ConsumerLoop) -> MonotonicTime {
        guard now >= nextCheck else { return nextCheck }
        nextCheck = now.advanced(byNanoseconds: Self.patience)
        guard let connection = loop.session.connection, !loop.isDraining, loop.unanswered == 0, !connection.isInterrupted,
            now.nanoseconds(since: lastDelivery) > Self.patience
        else { return nextCheck }
        do throws(BrokerError) {
            if let queue = try loop.neglectedQueue(on: connection) {
                loop.session.lose(
                    BrokerError(
                        kind: .timedOut,
                        attempt: "consuming from queue \(queue)",
                        reason: "the queue has messages, but none were delivered for 30 s; reconnecting"
                    )
                )
            } else {
                try loop.checkQuorum(on: connection)
            }
        } catch {
            loop.session.lose(error)
        }
        return nextCheck
    }
}

extension ConsumerLoop {
    /// The first queue that holds messages although this worker gets none.
    fileprivate func neglectedQueue(on connection: any BrokerConnection) throws(BrokerError) -> String? {
        try connection.withQueues { (queues) throws(BrokerError) in
            for lane in parts.pool.consumed where isServed(lane) && parts.pool.takesMessages(lane) {
                if try queues.status(of: lane.queue.name).messages > 0 { return lane.queue.name }
            }
            return nil
        }
    }

    /// Times out on a node that is cut off from its cluster.
    ///
    /// With Khepri, such a node keeps its connections and reports its last known queue lengths. Adding a consumer to a
    /// quorum queue needs a majority, and needs no further permission.
    fileprivate func checkQuorum(on connection: any BrokerConnection) throws(BrokerError) {
        guard parts.site.celery.broker.capabilities.contains(.quorumQueues) else { return }
        let lanes = parts.pool.consumed.filter { $0.queue.kind == .quorum && !$0.isPartition }
        guard let lane = lanes.first(where: { consumers.hasConsumer($0.index) }) else { return }
        let tag = "\(parts.site.nodename).probe"
        try connection.consume(lane.queue.name, consumerTag: tag, channel: lane.channel)
        try connection.cancelConsumer(tag, channel: lane.channel)
    }
}
