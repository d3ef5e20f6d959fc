import CeleryProtocol
import ChardAMQP
import ChardRabbitMQ

/// Finds the broker permissions that a worker lacks, without changing anything.
///
/// RabbitMQ checks permissions first. So each probe is a call that has an invalid argument, or no effect.
struct BrokerPermissions {
    /// An operation that a worker needs, and whose permissions are tested.
    enum Probe: Sendable, Hashable {
        case configureQueue(String)
        case configureExchange(String)
        /// Needs `write` on the queue and `read` on the exchange.
        case bind(String, exchange: String)
        case consume(String)
        /// Needs `write` on the exchange.
        case publish(exchange: String)
    }

    /// How many queues are probed. Permissions are patterns, so a sample of the queues is enough.
    private static let maxProbedQueues = 50
    /// A value that the broker rejects for a numeric argument, after it has checked the permission.
    private static let invalidArgument = QueueArgument.string("chard check")
    /// AMQP's reply code `ACCESS_REFUSED`.
    private static let accessRefused = 403

    /// The probes for a worker of these queues, without duplicates.
    static func probes(
        _ queues: [QueueSettings],
        _ exchanges: ControlExchanges,
        nodename: String,
        hasControl: Bool
    ) -> [Probe] {
        var probes: [Probe] = [.publish(exchange: "")]
        for queue in queues.prefix(maxProbedQueues) {
            probes += [
                .configureExchange(queue.exchange),
                .configureQueue(queue.name),
                .bind(queue.name, exchange: queue.exchange),
                .consume(queue.name),
                .configureQueue(DelayGate(target: queue.name).name),
            ]
            if queue.deadLetter { probes.append(.configureQueue(queue.deadLetterQueue)) }
        }

        let delay = DelayQueue(level: 0).name
        probes += [
            .configureExchange(delay),
            .configureQueue(delay),
            .bind(delay, exchange: delay),
            .publish(exchange: delay),
            .configureExchange(exchanges.events),
            .publish(exchange: exchanges.events),
        ]
        if hasControl {
            let mailbox = exchanges.mailbox(of: nodename)
            probes += [
                .configureExchange(exchanges.requests),
                .configureQueue(mailbox),
                .bind(mailbox, exchange: exchanges.requests),
                .consume(mailbox),
                .publish(exchange: exchanges.replies),
            ]
        }

        var seen: Set<Probe> = []
        return probes.filter { seen.insert($0).inserted }
    }

    /// The missing permission, such as `configure queue mail`, or nil if the broker allows the probe.
    static func missing(
        for probe: Probe,
        on connection: AMQPConnection,
        channel: UInt16
    ) throws(AMQPError) -> String? {
        do throws(AMQPError) {
            try attempt(probe, on: connection, channel: channel)
            return nil
        } catch  where !error.endsConnection {
            if case .channelClosed(let code) = error.code {
                try connection.openChannel(channel)
                if code == accessRefused { return permissionName(probe, error.reason) }
            }
            return nil
        }
    }

    private static func attempt(
        _ probe: Probe,
        on connection: AMQPConnection,
        channel: UInt16
    ) throws(AMQPError) {
        switch probe {
        case .configureQueue(let name):
            _ = try connection.declareQueue(name, arguments: ["x-message-ttl": invalidArgument], channel: channel)
        case .configureExchange(let name):
            try connection.declareExchange(name, arguments: ["alternate-exchange": .bool(true)], channel: channel)
        case .bind(let queue, let exchange):
            try connection.unbindQueue(queue, exchange: exchange, routingKey: "chard check", channel: channel)
        case .consume(let queue):
            try connection.consume(
                queue,
                consumerTag: "check",
                arguments: ["x-priority": invalidArgument],
                channel: channel
            )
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

    /// The permission that a denied probe needs. For a binding, the broker's reason shows which of the two it is.
    private static func permissionName(_ probe: Probe, _ reason: String) -> String {
        switch probe {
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
    package func missingPermissions(for configuration: WorkerConfiguration) async throws -> [String] {
        let probes = BrokerPermissions.probes(
            configuration.allConsumedQueues,
            configuration.exchanges,
            nodename: Hostname.nodename(configuration.worker.hostname),
            hasControl: configuration.worker.remoteControl
        )
        var missing: [String] = []
        for probe in probes {
            let permission = try await perform { (connection, channel) throws(AMQPError) in
                try BrokerPermissions.missing(for: probe, on: connection, channel: channel)
            }
            if let permission, !missing.contains(permission) { missing.append(permission) }
        }
        return missing
    }
}

extension SettingsCheck {
    /// Reports missing broker permissions.
    package static func brokerPermissions(_ missing: [String], url: BrokerURL) -> [Finding] {
        guard !missing.isEmpty else { return [] }
        let maxShown = 6
        var shown = missing.prefix(maxShown).joined(separator: ", ")
        if missing.count > maxShown { shown += ", and \(missing.count - maxShown) more" }
        let text =
            """
            user \(url.user) lacks permissions: \(shown); grant them with `rabbitmqctl set_permissions -p \
            \(url.virtualHost) \(url.user) …` and the patterns in docs/security/permissions.md
            """
        return [Finding(.problem, "broker rights", text)]
    }
}
