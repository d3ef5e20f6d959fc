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

    /// Throws for an existing fanout exchange: workers that shared a queue on it would each get only some broadcasts.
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

    /// Whether a formerly shared queue still exists without consumers.
    package func hasForgottenQueue(_ name: String, channel: UInt16) throws(AMQPError) -> Bool {
        do throws(AMQPError) {
            return try declareQueue(name, passive: true, channel: channel).consumers == 0
        } catch  where !error.endsConnection {
            try openChannel(channel)
            return false
        }
    }
}
