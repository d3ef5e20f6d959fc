import ChardAMQP

/// Tasks for every worker: a fanout exchange gives each of its queues a copy, so each worker needs a queue of its own, as with
/// kombu's `Broadcast`.
extension QueueSettings {
    private static let prefix = "bcast."

    /// What one worker consumes: the queue itself, or one of its own at a fanout exchange.
    var ofOneWorker: QueueSettings {
        guard isForEveryWorker, broadcast == nil else { return self }
        var queue = self
        queue.name = Self.prefix + TaskID.make()
        queue.broadcast = name
        return queue
    }

    /// Whether each worker gets a copy of every task.
    package var isForEveryWorker: Bool { exchangeType == .fanout && partition == nil }

    /// What settings, logs and tasks call the queue.
    var title: String { broadcast ?? name }

    /// Whether remote control means this queue by that name.
    func isCalled(_ name: String) -> Bool { self.name == name || broadcast == name }

    /// Whether a queue of that name is a worker's own.
    static func isOfOneWorker(_ name: String) -> Bool { name.hasPrefix(prefix) }

    /// kombu lets the broker delete the queue with its last consumer. This one also survives a lost connection, with what came
    /// meanwhile, and is gone soon after its worker all the same.
    var broadcastArguments: [String: AMQPArgument] {
        ["x-queue-type": .string("classic"), "x-expires": .integer(120_000)]
    }
}

extension QueueCatalogue {
    /// Where a message for the default exchange goes instead when its queue is a fanout exchange.
    func addressed(_ message: AMQPMessage) -> AMQPMessage {
        guard message.exchange.isEmpty, broadcasts.contains(message.routingKey) else { return message }
        var message = message
        message.exchange = message.routingKey
        return message
    }
}

extension AMQPConnection {
    /// Declares a worker's own queue at a fanout exchange.
    func declareBroadcast(_ queue: QueueSettings, channel: UInt16) throws(AMQPError) {
        do throws(AMQPError) {
            try declareExchange(queue.exchange, type: queue.exchangeType.rawValue, channel: channel)
        } catch  where error.saysItIsThere {
            throw AMQPError(
                .invalid,
                attempt: "declaring exchange \(queue.exchange) at \(url)",
                reason: "it is there and not of type fanout, so that one worker alone would get each task; "
                    + "delete it, and it is made anew"
            )
        }
        _ = try declareQueue(queue.name, arguments: queue.declarationArguments, channel: channel)
        try bindQueue(queue.name, exchange: queue.exchange, routingKey: "", channel: channel)
    }

    /// Workers that share a new queue at somebody's fanout exchange would each get a part of what is for all of them.
    func ensureNoFanout(_ queue: QueueSettings, channel: UInt16) throws(AMQPError) {
        do throws(AMQPError) {
            try declareExchange(queue.exchange, type: queue.exchangeType.rawValue, channel: channel)
        } catch  where !error.endsConnection {
            try openChannel(channel)
            guard error.saysItIsThere, error.reason.contains("current is 'fanout'") else { return }
            throw AMQPError(
                .invalid,
                attempt: "declaring queue \(queue.name) at \(url)",
                reason: "its exchange is of type fanout, as Celery's Broadcast makes it, and each worker needs a "
                    + "queue of its own; write exchange_type: fanout in the queue's settings"
            )
        }
    }

    /// Whether a queue that workers once shared still takes copies that nobody fetches.
    func hasForgottenQueue(_ name: String, channel: UInt16) throws(AMQPError) -> Bool {
        do throws(AMQPError) {
            return try declareQueue(name, passive: true, channel: channel).consumers == 0
        } catch  where !error.endsConnection {
            try openChannel(channel)
            return false
        }
    }
}
