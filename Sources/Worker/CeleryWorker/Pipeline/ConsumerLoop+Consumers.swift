import ChardIO
import Logging
import Synchronization

/// The consumers through which a lane's due messages pass its backlog. It lasts as long as the lane's channel.
struct DueConsumers {
    /// Whether the broker may have a delay queue for the lane, and whether that is consumed.
    var mayHaveDelays = true
    var consumesDelays = false
    /// Nil until it was tried.
    var hasTurnQueue: Bool?
    var consumesTurns = false
}

/// Starts and ends the consumers of a lane.
extension ConsumerLoop {
    private func consumerTag(_ lane: Lane) -> String { "\(parts.site.nodename).\(lane.queue.name)" }
    private func turnTag(_ lane: Lane) -> String { consumerTag(lane) + ".turns" }
    private func delayTag(_ lane: Lane) -> String { consumerTag(lane) + ".delays" }

    func open(_ lane: Lane, _ connection: any BrokerConnection) throws(BrokerError) {
        if channels[lane.index] == nil {
            try connection.openChannel(lane.channel)
            dueConsumers[lane.index] = nil
        }
        releases.opened(lane.index)
        channels[lane.index] = false
        if parts.pool.sharesPrefetch(lane) {
            try connection.sharePrefetch(parts.pool.sharedPrefetch, of: lane.queue.name, channel: lane.channel)
        }
        guard parts.pool.takesMessages(lane) else { return }
        try connection.limitPrefetch(lane.window, channel: lane.channel)
        try connection.consume(lane.queue.name, consumerTag: consumerTag(lane), channel: lane.channel)
        channels[lane.index] = true
        try consumeDue(lane, connection)
        parts.flow.didOpen(lane)
    }

    func consumeDue(_ lane: Lane, _ connection: any BrokerConnection) throws(BrokerError) {
        guard lane.takesTurns.load(ordering: .relaxed), channels[lane.index] == true,
            !deniedTurnQueues.contains(lane.index)
        else { return }
        var due = dueConsumers[lane.index] ?? DueConsumers()
        defer { dueConsumers[lane.index] = due }
        if due.hasTurnQueue == nil { due.hasTurnQueue = try declareTurnQueue(of: lane, connection) }
        guard due.hasTurnQueue == true else { return }
        if !due.consumesTurns { try consumeTurns(of: lane, connection) }
        due.consumesTurns = true
        guard !due.consumesDelays, due.mayHaveDelays || lane.hasDelays.load(ordering: .relaxed) else { return }
        let name = lane.queue.name
        due.consumesDelays = try connection.consumeDelayed(of: name, consumerTag: delayTag(lane), channel: lane.channel)
        due.mayHaveDelays = due.consumesDelays
        lane.hasDelays.store(due.consumesDelays, ordering: .relaxed)
    }

    /// Without it, due messages go to the end of their queue. Delaying and parking report a missing permission.
    private func declareTurnQueue(of lane: Lane, _ connection: any BrokerConnection) throws(BrokerError) -> Bool {
        let queue = ParkedMessage.turns(of: lane.queue.name)
        do throws(BrokerError) {
            try connection.withQueues { (queues) throws(BrokerError) in try queues.declare(queue, like: lane.queue) }
            return true
        } catch  where !error.endsConnection {
            logger.debug("\(error)")
            return false
        }
    }

    private func consumeTurns(of lane: Lane, _ connection: any BrokerConnection) throws(BrokerError) {
        do throws(BrokerError) {
            try connection.limitPrefetch(lane.window, channel: lane.channel)
            try connection.consume(
                ParkedMessage.turns(of: lane.queue.name),
                consumerTag: turnTag(lane),
                channel: lane.channel
            )
        } catch  where error.kind == .denied {
            // The refusal has closed the lane's channel. The next connection does without the turn queue.
            deniedTurnQueues.insert(lane.index)
            throw BrokerError(kind: .unavailable, attempt: error.attempt, reason: error.reason)
        }
    }

    func endConsumer(_ lane: Lane, _ connection: any BrokerConnection) throws(BrokerError) {
        try connection.cancelConsumer(consumerTag(lane), channel: lane.channel)
        if let due = dueConsumers[lane.index] {
            if due.consumesDelays { try connection.cancelConsumer(delayTag(lane), channel: lane.channel) }
            if due.consumesTurns { try connection.cancelConsumer(turnTag(lane), channel: lane.channel) }
            dueConsumers[lane.index]?.consumesDelays = false
            dueConsumers[lane.index]?.consumesTurns = false
        }
        channels[lane.index] = false
    }

    /// Tasks are running meanwhile, so a slow broker must not cost the connection.
    func resubscribe(_ lane: Lane) {
        guard !isDraining, let connection = session.connection, channels[lane.index] != nil,
            lane.isConsumed.load(ordering: .relaxed)
        else { return }
        do throws(BrokerError) {
            try connection.withoutWaiting { () throws(BrokerError) in
                if channels[lane.index] == true { try endConsumer(lane, connection) }
                try open(lane, connection)
            }
        } catch {
            session.lose(error)
        }
    }

    func fetch(_ id: UInt32, from queue: String, _ lane: Lane) {
        guard !isDraining, let connection = session.connection, !connection.isInterrupted, channels[lane.index] != nil
        else {
            parts.broker.fetches.answer(id, .unavailable)
            return
        }
        do throws(BrokerError) {
            try connection.fetch(from: queue, id: id, channel: lane.channel)
        } catch {
            session.lose(error)
        }
    }
}
