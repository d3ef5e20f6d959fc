import Logging

/// Sends the broker the commands that start and cancel the consumers of one queue.
struct ConsumerChannel {
    let lane: Lane
    let connection: any BrokerConnection
    let context: WorkerContext

    func consume(_ source: ConsumerMachine.Source, prefetch: UInt16, waits: Bool) throws(BrokerError) {
        let queue = source == .turns ? ParkedMessage.turns(of: lane.queue.name) : lane.queue.name
        try send(waits: waits) { () throws(BrokerError) in
            try connection.limitPrefetch(prefetch, channel: lane.channel)
            try connection.consume(queue, consumerTag: tag(of: source), channel: lane.channel)
        }
    }

    /// Consumes the queue's delay queue, and returns whether a consumer has started.
    func consumeDelays(waits: Bool) throws(BrokerError) -> Bool {
        // Its messages would have to be moved. Without a consumer, the broker passes them to their queue.
        guard context.celery.movesSafely else { return false }
        var hasStarted = false
        try send(waits: waits) { () throws(BrokerError) in
            hasStarted = try connection.consumeDelayed(
                of: lane.queue.name,
                consumerTag: tag(of: .delays),
                channel: lane.channel
            )
        }
        return hasStarted
    }

    func cancel(_ source: ConsumerMachine.Source, waits: Bool) throws(BrokerError) {
        try send(waits: waits) { () throws(BrokerError) in
            try connection.cancelConsumer(tag(of: source), channel: lane.channel)
        }
    }

    /// Declares the turn queue, and returns whether it exists. Without it, due messages go to the end of their queue. A
    /// missing permission is only logged at debug level, because delaying and parking report it.
    func declareTurnQueue() throws(BrokerError) -> Bool {
        let queue = ParkedMessage.turns(of: lane.queue.name)
        let model = context.celery.consumerTimeouts.applied(to: lane.queue)
        do throws(BrokerError) {
            try connection.withQueues { (queues) throws(BrokerError) in try queues.declare(queue, like: model) }
            return true
        } catch  where !error.endsConnection {
            context.logger.debug("\(error)")
            return false
        }
    }

    private func tag(of source: ConsumerMachine.Source) -> String {
        let tag = "\(context.nodename).\(lane.queue.name)"
        return switch source {
        case .queue: tag
        case .turns: tag + ".turns"
        case .delays: tag + ".delays"
        }
    }

    private func send(waits: Bool, _ commands: () throws(BrokerError) -> Void) throws(BrokerError) {
        if waits { try commands() } else { try connection.withoutWaiting(commands) }
    }
}
