import ChardRedis
import ChardRedisBroker
import Logging
import Synchronization

/// Carries out the engine's requests on a broker connection, with one ``ConsumerMachine`` for each queue.
///
/// Only the thread that owns the connection uses it: `ConsumerLoop`, or a worker of the simulation.
package final class ConsumerDriver {
    package private(set) var isDraining = false
    private let context: WorkerContext
    private let pool: WorkerPool
    private let broker: ConsumerHandle
    private let acknowledgements: Acknowledgements
    private let intake: Intake
    private let flow: FlowSupervisor
    /// The machine of each queue, by the queue's index.
    private var machines: [Int: ConsumerMachine] = [:]
    /// The partitions whose turn queue was declared since their channel opened, by their indices.
    private var declaredTurnQueues: Set<Int> = []

    package init(
        _ pool: WorkerPool,
        _ broker: ConsumerHandle,
        _ acknowledgements: Acknowledgements,
        intake: Intake,
        flow: FlowSupervisor
    ) {
        context = pool.context
        self.pool = pool
        self.broker = broker
        self.acknowledgements = acknowledgements
        self.intake = intake
        self.flow = flow
    }

    package func isOpen(_ queueIndex: Int) -> Bool { machines[queueIndex]?.isOpen == true }
    package func hasConsumer(_ queueIndex: Int) -> Bool { machines[queueIndex]?.hasConsumer == true }
    private func isServed(_ lane: Lane) -> Bool { machines[lane.index]?.isServed ?? false }

    // MARK: Requests

    /// Carries out one request of the engine.
    ///
    /// - Parameter connection: Nil while there is no connection. The next one starts from the facts of that time.
    package func carryOut(
        _ request: ConsumerHandle.Request,
        on connection: (any BrokerConnection)?
    ) throws(BrokerError) {
        switch request {
        case .adjust(let lane):
            let goal = goal(of: lane)
            if let connection, !isDraining { try adjust(lane, to: goal, on: connection) }
        case .drain(let done):
            defer { done() }
            isDraining = true
            broker.fetches.abandon(lane: nil)
            if let connection { try serveAll(on: connection) }
            try requeueWaiting(lane: nil, on: connection)
        case .giveBack(let index, let epoch, let tag):
            if pool.lanes[index].epoch.load(ordering: .relaxed) == epoch {
                try requeue(tag, lane: index, on: connection)
            }
        case .fetch(let id, let queue, let lane):
            guard !broker.isDraining.load(ordering: .relaxed), isOpen(lane.index), let connection,
                !connection.isInterrupted
            else {
                broker.fetches.answer(id, .unavailable)
                return
            }
            if lane.isPartition, let reply = try prepareTurnQueue(of: lane, on: connection) {
                broker.fetches.answer(id, reply)
                return
            }
            try connection.fetch(from: queue, id: id, channel: lane.channel)
        case .reopen(let lane, let epoch):
            guard let connection, !isDraining, lane.epoch.load(ordering: .relaxed) == epoch else { return }
            close(lane, on: connection)
            try serve(lane, on: connection)
        case .answer(let body): body()
        case .afterCancellations(let done):
            if let connection {
                connection.afterCancellations(done)
            } else {
                done()
            }
        case .command(let command, let done):
            guard let connection = connection as? any RedisCommandConnection else {
                let attempt = "sending \(command.name)"
                return done(.failure(BrokerError(kind: .unavailable, attempt: attempt, reason: "not connected")))
            }
            connection.send(command, then: done)
        // `ConsumerLoop` submits and handles these itself.
        case .release, .store, .start: break
        }
    }

    /// Declares a partition's turn queue, because a fetch from a missing queue would close the channel. The publisher
    /// does not do that, because a memory alarm may block it.
    ///
    /// - Returns: The reply to the fetch, if it cannot be sent.
    private func prepareTurnQueue(
        of lane: Lane,
        on connection: any BrokerConnection
    ) throws(BrokerError) -> Fetches.Reply? {
        guard !lane.isTurnQueueDenied.load(ordering: .relaxed) else { return .nothing }
        guard context.celery.broker.capabilities.contains(.declaredQueues), !declaredTurnQueues.contains(lane.index)
        else { return nil }

        let name = ParkedMessage.turns(of: lane.queue.name)
        let model = context.celery.consumerTimeouts.applied(to: lane.queue)
        do throws(BrokerError) {
            try connection.withQueues { (queues) throws(BrokerError) in try queues.declare(name, like: model) }
            declaredTurnQueues.insert(lane.index)
            return nil
        } catch  where error.kind == .denied {
            lane.isTurnQueueDenied.store(true, ordering: .relaxed)
            return .nothing
        } catch  where error.isRefusal {
            // The queue cannot be created, for example because of the virtual host's limit, so it has no retry.
            context.celery.troubles.note("looking for a retry of partition \(lane.queue.name)", error, isBypassed: true)
            return .nothing
        } catch  where !error.endsConnection {
            context.celery.troubles.note("looking for a retry of partition \(lane.queue.name)", error)
            return .unavailable
        }
    }

    /// What a queue's consumer should be now.
    package func goal(of lane: Lane) -> ConsumerGoal {
        // A queue that was added just now may have been paused before.
        if !isServed(lane), lane.isConsumed.load(ordering: .relaxed) {
            flow.followPause(of: lane)
        }
        var facts = pool.facts(of: lane)
        if isDraining { facts.isConsumed = false }
        return facts.goal
    }

    /// Brings a queue to a new goal while the worker runs. A queue that cannot be added is logged, and is no longer
    /// consumed.
    package func adjust(_ lane: Lane, to goal: ConsumerGoal, on connection: any BrokerConnection) throws(BrokerError) {
        let wasServed = isServed(lane)
        let isAdded = goal.isServed && !wasServed
        do throws(BrokerError) {
            let count = try handle(.wanted(goal), of: lane, on: connection)
            if isAdded { context.logger.info("Started consuming from \(lane.queue.name)") }
            if wasServed, !goal.isServed {
                context.logger.info("no longer consuming from \(lane.queue.name); requeued \(count.counted("message"))")
            }
        } catch  where isAdded && !error.endsConnection {
            lane.isConsumed.store(false, ordering: .relaxed)
            context.logger.error("consuming from queue \(lane.queue.name): \(error)")
        }
    }

    /// Brings a queue to its goal on a new connection or channel.
    package func serve(_ lane: Lane, on connection: any BrokerConnection) throws(BrokerError) {
        try handle(.wanted(goal(of: lane)), of: lane, on: connection)
    }

    package func serveAll(on connection: any BrokerConnection) throws(BrokerError) {
        for lane in pool.consumed { try serve(lane, on: connection) }
    }

    // MARK: Requeueing

    package func requeue(
        _ tag: UInt64,
        lane queueIndex: Int,
        on connection: (any BrokerConnection)?
    ) throws(BrokerError) {
        guard let connection else { return }
        try connection.requeue(tag, channel: pool.lanes[queueIndex].channel)
        acknowledgements.trackers[queueIndex].answered(tag)
        if isDraining { broker.returnedCount.add(1, ordering: .relaxed) }
    }

    /// Requeues the messages that have not started, of one queue or of all. Returns their number.
    @discardableResult
    package func requeueWaiting(
        lane queueIndex: Int?,
        on connection: (any BrokerConnection)?
    ) throws(BrokerError) -> Int {
        let deliveries = intake.removeWaiting(lane: queueIndex).filter(\.isCurrent)
        for delivery in deliveries {
            try requeue(delivery.frame.deliveryTag, lane: delivery.lane.index, on: connection)
        }
        return deliveries.count
    }

    // MARK: Channels

    /// Closes a queue's channel, so that the broker requeues its deliveries.
    package func close(_ lane: Lane, on connection: any BrokerConnection) {
        connection.closeChannel(lane.channel)
        forgetChannel(of: lane)
        _ = intake.removeWaiting(lane: lane.index)
    }

    /// Forgets the deliveries and consumers of a channel that has closed. Its deliveries can no longer be acknowledged.
    package func forgetChannel(of lane: Lane) {
        _ = machines[lane.index]?.handle(.channelClosed)
        declaredTurnQueues.remove(lane.index)
        lane.consumesDelays.store(false, ordering: .relaxed)
        lane.epoch.add(1, ordering: .relaxed)
        resetTracker(of: lane)
        broker.fetches.abandon(lane: lane.index)
    }

    /// Forgets all channels when the connection has ended.
    package func forgetChannels() {
        for lane in pool.lanes.all { forgetChannel(of: lane) }
    }

    private func resetTracker(of lane: Lane) {
        while acknowledgements.trackers.count <= lane.index { acknowledgements.trackers.append(DeliveryTracker()) }
        acknowledgements.trackers[lane.index] = DeliveryTracker()
    }

    // MARK: Actions

    /// Passes an event to a queue's machine, and performs its actions. Returns how many messages were requeued.
    @discardableResult
    private func handle(
        _ event: ConsumerMachine.Event,
        of lane: Lane,
        on connection: any BrokerConnection
    ) throws(BrokerError) -> Int {
        let previousMachine = machines[lane.index]
        var requeued = 0
        for action in machines[lane.index, default: ConsumerMachine()].handle(event) {
            do throws(BrokerError) {
                requeued += try perform(action, of: lane, on: connection)
            } catch {
                if action == .declareQueue {
                    // The declaration is the first action, and does not use the queue's channel, so nothing has
                    // changed.
                    machines[lane.index] = previousMachine
                } else if !error.endsConnection, isOpen(lane.index) {
                    close(lane, on: connection)
                }
                throw error
            }
        }
        return requeued
    }

    /// Performs one action of a queue's machine. Returns how many messages were requeued.
    private func perform(
        _ action: ConsumerMachine.Action,
        of lane: Lane,
        on connection: any BrokerConnection
    ) throws(BrokerError) -> Int {
        let channel = ConsumerChannel(lane: lane, connection: connection, context: context)
        switch action {
        case .declareQueue: try connection.prepare(lane.queue)
        case .openChannel:
            resetTracker(of: lane)
            try connection.openChannel(lane.channel)
        case .sharePrefetch:
            guard pool.sharesPrefetch(lane) else { break }
            try connection.sharePrefetch(pool.sharedPrefetch, of: lane.queue.name, channel: lane.channel)
        case .consume(let prefetch, let waits): try channel.consume(.queue, prefetch: prefetch, waits: waits)
        case .declareTurnQueue: try handle(.declaredTurnQueue(try channel.declareTurnQueue()), of: lane, on: connection)
        case .consumeTurns(let prefetch, let waits):
            do throws(BrokerError) {
                try channel.consume(.turns, prefetch: prefetch, waits: waits)
            } catch  where error.kind == .denied {
                // The denial has closed the queue's channel. The next connection does without the turn queue.
                try handle(.turnQueueDenied, of: lane, on: connection)
                throw BrokerError(kind: .unavailable, attempt: error.attempt, reason: error.reason)
            }
        case .consumeDelays(let waits):
            let exists = try channel.consumeDelays(waits: waits)
            lane.hasDelays.store(exists, ordering: .relaxed)
            lane.consumesDelays.store(exists, ordering: .relaxed)
            try handle(.consumedDelays(exists), of: lane, on: connection)
        case .cancel(let source, let waits): try channel.cancel(source, waits: waits)
        case .requeuePrefetched: return try requeueWaiting(lane: lane.index, on: connection)
        case .announce: flow.didOpen(lane)
        }
        return 0
    }
}
