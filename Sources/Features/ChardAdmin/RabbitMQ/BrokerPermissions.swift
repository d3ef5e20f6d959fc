import CeleryProtocol
import ChardAMQP
import ChardRabbitMQ

/// What a worker's user may not do at the broker and must, found out without changing anything there.
///
/// RabbitMQ looks at the rights before anything else. So each trial is a call that it refuses afterwards, because of an
/// argument that can't be, or that finds nothing to do.
struct BrokerRights {
    enum Trial: Sendable, Hashable {
        case configureQueue(String)
        case configureExchange(String)
        /// Needs `write` on the queue and `read` on the exchange.
        case bind(String, exchange: String)
        case consume(String)
        /// Needs `write` on the exchange.
        case publish(exchange: String)
    }

    /// Queues that a pattern of names covers need not all be asked for.
    private static let most = 50
    private static let impossible = QueueArgument.string("chard check")

    static func trials(
        _ queues: [QueueSettings],
        _ exchanges: ControlExchanges,
        nodename: String,
        hasControl: Bool
    ) -> [Trial] {
        var trials: [Trial] = [.publish(exchange: "")]
        for queue in queues.prefix(most) {
            trials += [
                .configureExchange(queue.exchange), .configureQueue(queue.name),
                .bind(queue.name, exchange: queue.exchange), .consume(queue.name),
                .configureQueue(DelayGate(target: queue.name).name),
            ]
            if queue.deadLetter { trials.append(.configureQueue(queue.deadLetterQueue)) }
        }
        let delay = DelayQueue(level: 0).name
        trials += [
            .configureExchange(delay), .configureQueue(delay), .bind(delay, exchange: delay), .publish(exchange: delay),
            .configureExchange(exchanges.events), .publish(exchange: exchanges.events),
        ]
        if hasControl {
            let mailbox = exchanges.mailbox(of: nodename)
            trials += [
                .configureExchange(exchanges.requests), .configureQueue(mailbox),
                .bind(mailbox, exchange: exchanges.requests), .consume(mailbox),
                .publish(exchange: exchanges.replies),
            ]
        }
        var seen: Set<Trial> = []
        return trials.filter { seen.insert($0).inserted }
    }

    /// What is missing for it, e.g. `configure queue mail`; nil when the broker allows it.
    static func missing(
        for trial: Trial,
        on connection: AMQPConnection,
        channel: UInt16
    ) throws(AMQPError) -> String? {
        do throws(AMQPError) {
            try attempt(trial, on: connection, channel: channel)
            return nil
        } catch  where !error.endsConnection {
            if case .channelClosed(let code) = error.code {
                try connection.openChannel(channel)
                if code == 403 { return refused(trial, error.reason) }
            }
            return nil
        }
    }

    private static func attempt(
        _ trial: Trial,
        on connection: AMQPConnection,
        channel: UInt16
    ) throws(AMQPError) {
        switch trial {
        case .configureQueue(let name):
            _ = try connection.declareQueue(name, arguments: ["x-message-ttl": impossible], channel: channel)
        case .configureExchange(let name):
            try connection.declareExchange(name, arguments: ["alternate-exchange": .bool(true)], channel: channel)
        case .bind(let queue, let exchange):
            try connection.unbindQueue(queue, exchange: exchange, routingKey: "chard check", channel: channel)
        case .consume(let queue):
            try connection.consume(queue, consumerTag: "check", arguments: ["x-priority": impossible], channel: channel)
        case .publish(let exchange):
            // The broker rejects the expiration before it routes the message. A delay queue would keep it forever.
            var properties = BasicProperties()
            properties.expiration = "chard check"
            let message = BrokerMessage(
                exchange: exchange,
                routingKey: "chard check",
                properties: (try? properties.encoded()) ?? [0, 0],
                body: []
            )
            try connection.selectConfirms(channel: channel)
            _ = try connection.publish([message], after: 0, timeout: .seconds(2), channel: channel)
        }
    }

    private static func refused(_ trial: Trial, _ reason: String) -> String {
        switch trial {
        case .configureQueue(let name): "configure queue \(name)"
        case .configureExchange(let name): "configure exchange \(name)"
        case .bind(_, let exchange) where reason.contains("exchange '\(exchange)'"): "read exchange \(exchange)"
        case .bind(let queue, _): "write queue \(queue)"
        case .consume(let queue): "read queue \(queue)"
        case .publish(let exchange): "write exchange \(exchange.isEmpty ? "amq.default" : exchange)"
        }
    }
}

extension AMQPBrokerAdmin {
    /// What the user lacks to run a worker with these settings, e.g. `configure queue chard.delay.level.0`.
    package func missingRights(for configuration: WorkerConfiguration) async throws -> [String] {
        let trials = BrokerRights.trials(
            configuration.allConsumedQueues,
            configuration.exchanges,
            nodename: Hostname.nodename(configuration.worker.hostname),
            hasControl: configuration.worker.remoteControl
        )
        var missing: [String] = []
        for trial in trials {
            let right = try await perform { (connection, channel) throws(AMQPError) in
                try BrokerRights.missing(for: trial, on: connection, channel: channel)
            }
            if let right, !missing.contains(right) { missing.append(right) }
        }
        return missing
    }
}

extension SettingsCheck {
    /// Rights at the broker that a worker needs and its user lacks.
    package static func rights(_ missing: [String], url: BrokerURL) -> [Finding] {
        guard !missing.isEmpty else { return [] }
        let rest = missing.count > 6 ? ", and \(missing.count - 6) more" : ""
        let shown = missing.prefix(6).joined(separator: ", ") + rest
        let text =
            """
            user \(url.user) lacks permissions: \(shown); grant them with `rabbitmqctl set_permissions -p \
            \(url.virtualHost) \(url.user) …` and the patterns in docs/permissions.md
            """
        return [Finding(.problem, "broker rights", text)]
    }
}
