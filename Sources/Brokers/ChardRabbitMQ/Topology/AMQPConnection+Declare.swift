import ChardAMQP

/// Declares what a queue of the catalogue needs, without ever failing on what is there already.
extension AMQPConnection {
    /// Declares exchange, queue, bindings and dead-letter queue of one queue.
    ///
    /// Celery publishes to an exchange named like the queue with the route's routing key; that key and the
    /// queue's own name are bound. A queue that exists is used as it is found (DESIGN §6).
    package func declare(_ queue: QueueSettings, channel: UInt16) throws(AMQPError) {
        if queue.broadcast != nil {
            try declareBroadcast(queue, channel: channel)
        } else if let bindings = queue.bindings {
            if try !hasQueue(queue.name, channel: channel) { try makeQueue(queue, channel: channel) }
            for binding in bindings { try declare(binding, of: queue.name, channel: channel) }
        } else {
            let isNew = try ensureExchange(queue.exchange, type: queue.exchangeType.rawValue, channel: channel)
            if try !hasQueue(queue.name, channel: channel) {
                if !isNew { try ensureNoFanout(queue, channel: channel) }
                try makeQueue(queue, channel: channel)
            }
            for key in Set([queue.routingKey, queue.name]) {
                try bindQueue(queue.name, exchange: queue.exchange, routingKey: key, channel: channel)
            }
        }
        if queue.deadLetter {
            try ensureQueue(queue.deadLetterQueue, arguments: queue.deadLetterArguments, channel: channel)
        }
    }

    private func declare(_ binding: QueueBinding, of queue: String, channel: UInt16) throws(AMQPError) {
        try ensureExchange(
            binding.exchange,
            type: binding.type,
            durable: binding.isDurable,
            autoDelete: binding.isAutoDeleted,
            arguments: binding.exchangeArguments,
            channel: channel
        )
        try bindQueue(
            queue,
            exchange: binding.exchange,
            routingKey: binding.routingKey,
            arguments: binding.arguments,
            channel: channel
        )
    }

    /// Makes sure that a durable queue is there. Returns whether it was made.
    @discardableResult
    package func ensureQueue(
        _ name: String,
        arguments: [String: QueueArgument] = [:],
        channel: UInt16
    ) throws(AMQPError) -> Bool {
        if try hasQueue(name, channel: channel) { return false }
        try makeQueue(name, arguments: arguments, channel: channel)
        return true
    }

    /// RabbitMQ logs an error if it has not.
    func hasQueue(_ name: String, channel: UInt16) throws(AMQPError) -> Bool {
        do throws(AMQPError) {
            _ = try declareQueue(name, passive: true, channel: channel)
            return true
        } catch  where error.code == .channelClosed(404) {
            try openChannel(channel)
            return false
        }
    }

    private func makeQueue(_ queue: QueueSettings, channel: UInt16) throws(AMQPError) {
        try makeQueue(
            queue.name,
            durable: queue.isDurable,
            autoDelete: queue.isAutoDeleted,
            arguments: queue.declarationArguments,
            channel: channel
        )
    }

    /// Declares a queue that is probably missing. One that exists is used as it is.
    func makeQueue(
        _ name: String,
        durable: Bool = true,
        autoDelete: Bool = false,
        arguments: [String: QueueArgument],
        channel: UInt16
    ) throws(AMQPError) {
        do throws(AMQPError) {
            _ = try declareQueue(name, durable: durable, autoDelete: autoDelete, arguments: arguments, channel: channel)
        } catch  where error.saysItIsThere {
            // Somebody else was quicker and declared it otherwise.
            try openChannel(channel)
        }
    }

    /// Makes sure that a durable exchange is there. Returns whether it was made.
    @discardableResult
    package func ensureExchange(
        _ name: String,
        type: String = "direct",
        durable: Bool = true,
        autoDelete: Bool = false,
        arguments: [String: QueueArgument] = [:],
        channel: UInt16
    ) throws(AMQPError) -> Bool {
        do throws(AMQPError) {
            try declareExchange(name, type: type, passive: true, channel: channel)
            return false
        } catch  where error.code == .channelClosed(404) {
            try openChannel(channel)
        }
        try makeExchange(
            name,
            type: type,
            durable: durable,
            autoDelete: autoDelete,
            arguments: arguments,
            channel: channel
        )
        return true
    }

    /// Declares an exchange that is probably missing. One that exists is used as it is.
    func makeExchange(
        _ name: String,
        type: String = "direct",
        durable: Bool = true,
        autoDelete: Bool = false,
        arguments: [String: QueueArgument] = [:],
        channel: UInt16
    ) throws(AMQPError) {
        do throws(AMQPError) {
            try declareExchange(
                name,
                type: type,
                durable: durable,
                autoDelete: autoDelete,
                arguments: arguments,
                channel: channel
            )
        } catch  where error.saysItIsThere {
            try openChannel(channel)
        }
    }
}

extension AMQPError {
    /// Whether a declaration was refused because the thing is there with other arguments. Brokers refuse with the same code
    /// what they will not make at all.
    var saysItIsThere: Bool { code == .channelClosed(406) && reason.contains("inequivalent arg") }
}

extension QueueSettings {
    /// What can only be said by arguments; everything else is a policy.
    package var declarationArguments: [String: QueueArgument] {
        if broadcast != nil { return broadcastArguments }
        var arguments = self.arguments
        if kind == .quorum { arguments["x-queue-type"] = .string("quorum") }
        if let maxPriority { arguments["x-max-priority"] = .integer(Int32(clamping: maxPriority)) }
        // Two workers may believe for a moment that a partition is theirs; the broker delivers to one of them.
        if partition != nil { arguments["x-single-active-consumer"] = .bool(true) }
        return arguments
    }

    /// The dead letters of a replicated queue are replicated too.
    package var deadLetterArguments: [String: QueueArgument] {
        kind == .quorum ? ["x-queue-type": .string("quorum")] : [:]
    }
}
