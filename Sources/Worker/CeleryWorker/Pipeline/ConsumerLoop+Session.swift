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
        for lane in lanes where (isBusy || parts.pool.isFull(lane)) && channels[lane.index] == false {
            _ = giveBackWaiting(lane: lane.index)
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

    func sessionCannotConnect(_ error: BrokerError) { parts.broker.cannotConnect(error) }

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
        _ = giveBackWaiting(lane: nil)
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
        let lanes = parts.pool.lanes.all
        interruption = nil
        channels = [:]
        dueConsumers = [:]
        parts.broker.fetches.abandon(lane: nil)
        releases.removeAll()
        trackers = lanes.map { _ in DeliveryTracker() }
        for lane in lanes {
            lane.epoch.add(1, ordering: .relaxed)
            lane.isReleasing.store(false, ordering: .relaxed)
        }
    }

    private func consumedLane(_ channel: UInt16) -> Lane? {
        guard !isDraining, let index = Lane.index(ofChannel: channel), index < trackers.count else { return nil }
        let lane = parts.pool.lanes[index]
        return lane.isConsumed.load(ordering: .relaxed) ? lane : nil
    }

    /// Opens a lane's channel anew; what it had delivered was given back by the broker.
    private func reopen(_ lane: Lane, _ connection: any BrokerConnection) throws(BrokerError) {
        connection.closeChannel(lane.channel)
        channels[lane.index] = nil
        dueConsumers[lane.index] = nil
        parts.broker.fetches.abandon(lane: lane.index)
        lane.epoch.add(1, ordering: .relaxed)
        trackers[lane.index] = DeliveryTracker()
        _ = parts.intake.removeWaiting(lane: lane.index)
        try serve(lane, connection)
    }

    // MARK: Requests

    func carryOut(_ request: Request) {
        switch request {
        case .drain(let done): drain(done)
        case .giveBack(let index, let epoch, let tag):
            let lane = parts.pool.lanes[index]
            guard lane.epoch.load(ordering: .relaxed) == epoch else { return }
            // A partition's messages return together, or the later ones would be in front of this one.
            if releases.contains(index) { releases.setAside(1, lane: index) } else { giveBack(tag, channel: lane.channel) }
        case .consume(let lane): consume(lane)
        case .cancelConsumer(let lane): cancelConsumer(lane)
        case .changePrefetch(let lane): changePrefetch(lane)
        case .release(let lane): release(lane)
        case .adjust(let lane): adjust(lane)
        case .resubscribe(let lane): resubscribe(lane)
        case .fetch(let id, let queue, let lane): fetch(id, from: queue, lane)
        case .store(let token): storeAgain(token)
        case .start(let renewed): start(renewed)
        case .answer(let body): body()
        }
    }

    private func drain(_ done: @Sendable () -> Void) {
        isDraining = true
        parts.broker.returnedCount.add(releasePartitions(), ordering: .relaxed)
        if let connection = session.connection {
            do throws(BrokerError) {
                for lane in parts.pool.consumed where channels[lane.index] == true {
                    try endConsumer(lane, connection)
                }
            } catch {
                session.lose(error)
            }
        }
        parts.broker.fetches.abandon(lane: nil)
        _ = giveBackWaiting(lane: nil)
        done()
    }

    /// Gives back what has not started, of one lane or of all; returns how many that were.
    private func giveBackWaiting(lane only: Int?) -> Int {
        var count = 0
        for delivery in parts.intake.removeWaiting(lane: only) where delivery.isCurrent {
            giveBack(delivery.frame.deliveryTag, channel: delivery.frame.channel)
            count += 1
        }
        return count
    }

    /// Begins to consume a queue while the worker runs (`add_consumer`). What ran before its consumer was cancelled is
    /// still answered on the same channel.
    func consume(_ lane: Lane) {
        while trackers.count <= lane.index { trackers.append(DeliveryTracker()) }
        if releases.contains(lane.index) { return releases.reopen(lane.index) }
        parts.flow.followPause(of: lane)
        guard !isDraining, let connection = session.connection, channels[lane.index] != true else { return }
        do throws(BrokerError) {
            try connection.prepare(lane.queue)
            try open(lane, connection)
            logger.info("Started consuming from \(lane.queue.name)")
        } catch  where !error.endsConnection {
            channels[lane.index] = nil
            lane.isConsumed.store(false, ordering: .relaxed)
            logger.error("consuming from queue \(lane.queue.name): \(error)")
        } catch {
            session.lose(error)
        }
    }

    /// Ends the consumer of a queue (`cancel_consumer`). What runs goes on; what waits goes back to the queue.
    private func cancelConsumer(_ lane: Lane) {
        guard !isDraining, let connection = session.connection, channels[lane.index] != nil else { return }
        do throws(BrokerError) {
            if channels[lane.index] == true { try endConsumer(lane, connection) }
        } catch {
            return session.lose(error)
        }
        let count = giveBackWaiting(lane: lane.index)
        logger.info("no longer consuming from \(lane.queue.name); requeued \(count.counted("message"))")
    }

    /// The prefetch of a live consumer cannot be changed; another takes its place.
    private func changePrefetch(_ lane: Lane) {
        guard !isDraining, let connection = session.connection, channels[lane.index] == true else { return }
        do throws(BrokerError) {
            try endConsumer(lane, connection)
            try open(lane, connection)
        } catch {
            session.lose(error)
        }
    }

    /// A message that would wait for hours here is another worker's: while tasks with leases have all slots of a lane,
    /// nothing is consumed. The broker waits for no answer to theirs, so its prefetch does not see to that; nor to the
    /// results of what is acknowledged before it runs, when Redis is away.
    private func adjust(_ lane: Lane) {
        guard !isDraining, let connection = session.connection, lane.isConsumed.load(ordering: .relaxed) else { return }
        guard !releases.contains(lane.index) else { return }
        if mustPause(lane) { return pausePartition(lane) }
        do throws(BrokerError) {
            if parts.pool.isHeldUp(lane) {
                if channels[lane.index] == true { try endConsumer(lane, connection) }
                _ = giveBackWaiting(lane: lane.index)
            } else if channels[lane.index] == false {
                try open(lane, connection)
            } else {
                try consumeDue(lane, connection)
            }
        } catch {
            session.lose(error)
        }
    }

    func giveBack(_ tag: UInt64, channel: UInt16) {
        guard let connection = session.connection, let lane = Lane.index(ofChannel: channel) else { return }
        do throws(BrokerError) {
            try connection.requeue(tag, channel: channel)
            trackers[lane].answered(tag)
            // Also what a runner or the broker's buffers held when the worker began to end.
            if isDraining { parts.broker.returnedCount.add(1, ordering: .relaxed) }
        } catch {
            session.lose(error)
        }
    }
}
