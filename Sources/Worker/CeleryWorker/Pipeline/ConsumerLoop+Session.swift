import ChardIO
import ChardRedis
import Logging
import Synchronization

extension ConsumerLoop: BrokerSessionDelegate {
    /// Declares what the worker needs and starts the consumers; the connection is then complete.
    func sessionDidConnect(_ connection: any BrokerConnection) throws(BrokerError) {
        forgetDeliveries()
        guard !isDraining else { return }
        try connection.prepare(for: parts.setup)
        for lane in parts.pool.consumed { try serve(lane, connection) }
        watch.reset()
        parts.broker.connected(to: connection.url)
        let names = parts.pool.consumed.map(\.queue.title).joined(separator: ", ")
        logger.info(
            "consuming from \(names.isEmpty ? "no queue of its own" : names) at \(connection.url), \(connection.server)"
        )
    }

    func session(_ connection: any BrokerConnection, received batch: DeliveryBatch) throws(BrokerError) {
        watch.received()
        Self.track(batch, &acknowledgements.trackers, &releases)
        if isDraining {
            for delivery in batch.deliveries {
                if isPartition(delivery.channel) {
                    parts.broker.returnedCount.add(1, ordering: .relaxed)
                } else {
                    giveBack(delivery.deliveryTag, channel: delivery.channel)
                }
            }
            return
        }
        let lanes = parts.pool.lanes.all
        let worn = parts.worn.indices(of: batch, lanes: lanes)
        guard worn.isEmpty else { return renew(worn, of: batch, lanes) }
        parts.intake.receive(batch, lanes: lanes, without: releases.skipped)
        giveBackOfFullLanes(lanes)
        nap(after: batch)
    }

    /// Apart, as each access to a property of the loop is checked by itself.
    private static func track(
        _ batch: DeliveryBatch,
        _ trackers: inout [DeliveryTracker],
        _ releases: inout PartitionReleases
    ) {
        for delivery in batch.deliveries {
            guard let lane = Lane.index(ofChannel: delivery.channel), lane < trackers.count else { continue }
            if releases.received(lane) { trackers[lane].received(delivery.deliveryTag) }
        }
    }

    /// What came while the consumer was being cancelled.
    func giveBackOfFullLanes(_ lanes: [Lane]) {
        let isBusy = parts.pool.areChildrenBusy
        for lane in lanes where (isBusy || parts.pool.isFull(lane)) && consumers.isOpen(lane.index) {
            if !consumers.hasConsumer(lane.index) { giveBackWaiting(lane: lane.index) }
        }
    }

    func session(_ connection: any BrokerConnection, received event: BrokerEvent) throws(BrokerError) {
        switch event {
        case .consumerCancelled(let channel):
            guard let lane = consumedLane(channel) else { return }
            logger.warning(
                "the broker cancelled the consumer of queue \(lane.queue.name); declaring the queue and consuming again"
            )
            try reopen(lane, connection)
        case .channelClosed(let channel, let error):
            if let index = Lane.index(ofChannel: channel), releases.contains(index) {
                return endRelease(parts.pool.lanes[index])
            }
            if let index = Lane.index(ofChannel: channel) { parts.broker.fetches.abandon(lane: index) }
            guard let lane = consumedLane(channel) else { return }
            // Only the fetch of a retry can be denied after a partition's consumer has started.
            if error.kind == .denied, lane.isPartition { lane.isTurnQueueDenied.store(true, ordering: .relaxed) }
            logger.warning("\(error); consuming from queue \(lane.queue.name) again")
            try reopen(lane, connection)
        case .blocked(let reason):
            logger.warning("the broker is blocking publishers: \(reason)")
        case .unblocked:
            logger.info("the broker is accepting messages again")
        case .pong, .mayStart:
            acknowledgements.received(event)
        case .fetchedNothing(let id):
            parts.broker.fetches.answer(id, .nothing)
        case .confirmed:
            break
        }
    }

    func sessionDidLose(_ error: BrokerError) {
        forgetDeliveries()
        // The broker gives these to others; what runs goes on, and its result is stored.
        _ = parts.intake.removeWaiting(lane: nil)
        parts.broker.disconnected(error)
        parts.settlement.connectionLost()
    }

    func sessionCannotConnect(_ error: BrokerError) {
        parts.broker.cannotConnect(error, isOnlyBroker: parts.site.configuration.broker.urls.count == 1)
    }

    /// Running tasks keep their messages. Others must not start, because the broker may give them to another worker.
    func sessionWasInterrupted(_ error: BrokerError) {
        // The worker cannot know whether its lease is about to end, and then a second copy would start.
        if parts.site.configuration.worker.cancelOnConnectionLoss { return session.lose(error) }
        interruption = (.now, error)
        // A former master accepts results for some seconds, and then discards them.
        if case .sentinel? = parts.site.configuration.resultBackend.url?.endpoint {
            (redis as? RedisConnection)?.drop(reason: "the sentinels may have chosen a new master")
        }
        parts.broker.disconnected(error)
        parts.broker.fetches.abandon(lane: nil)
        giveBackWaiting(lane: nil)
    }

    func sessionDidResume(_ connection: any BrokerConnection) {
        interruption = nil
        watch.reset()
        parts.broker.connected(to: connection.url)
    }

    /// A shutdown must not wait for a broker that stays away. Returns when it wants to be called again.
    func giveUpInterruptedSession(_ now: MonotonicTime) -> MonotonicTime {
        guard let (start, error) = interruption else { return .distantFuture }
        let end = start.advanced(by: .seconds(10))
        if now >= end { session.lose(error) }
        return end
    }

    /// What came over the last connection was given back by the broker.
    private func forgetDeliveries() {
        interruption = nil
        consumers.forgetChannels()
        releases.removeAll()
        for lane in parts.pool.lanes.all { lane.isReleasing.store(false, ordering: .relaxed) }
    }

    private func consumedLane(_ channel: UInt16) -> Lane? {
        guard !isDraining, let index = Lane.index(ofChannel: channel), index < trackers.count else { return nil }
        let lane = parts.pool.lanes[index]
        return lane.isConsumed.load(ordering: .relaxed) ? lane : nil
    }

    /// Opens a lane's channel anew; what it had delivered was given back by the broker.
    private func reopen(_ lane: Lane, _ connection: any BrokerConnection) throws(BrokerError) {
        consumers.close(lane, on: connection)
        try serve(lane, connection)
    }

    // MARK: Requests

    /// Handles what concerns partitions, unavailable queues and results. ``ConsumerDriver`` does the rest.
    func carryOut(_ request: Request) {
        switch request {
        case .adjust(let lane): return adjust(lane)
        case .release(let lane): return release(lane)
        case .store(let token): return storeAgain(token)
        case .start(let renewed): return start(renewed)
        case .giveBack(let index, let epoch, _) where releases.contains(index):
            // A partition's messages return together, or the later ones would be in front of this one.
            if parts.pool.lanes[index].epoch.load(ordering: .relaxed) == epoch { releases.setAside(1, lane: index) }
            return
        case .drain: parts.broker.returnedCount.add(releasePartitions(), ordering: .relaxed)
        case .reopen(let lane, _) where releases.contains(lane.index): return
        case .giveBack, .reopen, .fetch, .answer, .afterCancellations, .command: break
        }
        losingOnError { () throws(BrokerError) in try consumers.carryOut(request, on: session.connection) }
    }

    private func adjust(_ lane: Lane) {
        let goal = consumers.goal(of: lane)
        guard !isDraining, !absent.contains(lane.index) else { return }
        if releases.skipped.contains(lane.index) {
            if goal.isServed { releases.reopen(lane.index) }
        } else if goal.prefetched == .requeueInOrder, consumers.isOpen(lane.index) {
            // A partition that is no longer consumed gets the request `release`.
            if goal.isServed { pausePartition(lane) }
        } else {
            pursue(goal, lane)
        }
    }

    func pursue(_ goal: ConsumerGoal, _ lane: Lane) {
        guard let connection = session.connection else { return }
        losingOnError { () throws(BrokerError) in try consumers.adjust(lane, to: goal, on: connection) }
        if consumers.isOpen(lane.index) { releases.opened(lane.index) }
    }

    private func giveBackWaiting(lane: Int?) {
        losingOnError { () throws(BrokerError) in try consumers.requeueWaiting(lane: lane, on: session.connection) }
    }

    func giveBack(_ tag: UInt64, channel: UInt16) {
        guard let lane = Lane.index(ofChannel: channel) else { return }
        losingOnError { () throws(BrokerError) in try consumers.requeue(tag, lane: lane, on: session.connection) }
    }

    private func losingOnError(_ body: () throws(BrokerError) -> Void) {
        do throws(BrokerError) {
            try body()
        } catch {
            session.lose(error)
        }
    }
}
