import ChardAMQP

extension AMQPConnection {
    /// Declares a worker's own queue at a fanout exchange.
    func declareBroadcast(_ queue: QueueSettings, channel: UInt16) throws(AMQPError) {
        do throws(AMQPError) {
            try declareExchange(queue.exchange, type: queue.exchangeType.rawValue, channel: channel)
        } catch  where error.saysItIsThere {
            throw AMQPError(
                .invalid,
                attempt: "declaring exchange \(queue.exchange) at \(url)",
                reason:
                    """
                    the exchange exists but is not of type fanout, so only one worker would receive each task; \
                    delete it so that Chard can recreate it
                    """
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
                reason:
                    """
                    its exchange is of type fanout (Celery's Broadcast), so each worker needs its own queue; set \
                    exchange_type: fanout in the queue's settings
                    """
            )
        }
    }

    /// Whether a queue that workers once shared still takes copies that nobody fetches.
    package func hasForgottenQueue(_ name: String, channel: UInt16) throws(AMQPError) -> Bool {
        do throws(AMQPError) {
            return try declareQueue(name, passive: true, channel: channel).consumers == 0
        } catch  where !error.endsConnection {
            try openChannel(channel)
            return false
        }
    }
}
