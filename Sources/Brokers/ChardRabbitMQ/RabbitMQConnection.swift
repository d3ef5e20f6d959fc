import ChardAMQP
import ChardIO

/// Presents an `AMQPConnection` as a `BrokerConnection`. It uses channel 2 for queue operations, and 4 and 5 for confirms.
final class RabbitMQConnection: BrokerConnection {
    private let amqp: AMQPConnection
    private let topology: WorkerTopology
    /// Opened by the first confirmed message.
    private var confirms: AMQPConfirmChannel?
    private var published: UInt64 = 0
    private var unconfirmed: Set<UInt64> = []

    init(_ amqp: AMQPConnection, topology: WorkerTopology) { (self.amqp, self.topology) = (amqp, topology) }

    var url: BrokerURL { amqp.url }
    var server: String { "RabbitMQ \(amqp.brokerVersion)" }
    var heartbeat: Int { amqp.heartbeat }
    var hasInput: Bool { amqp.hasInput }

    func openChannel(_ channel: UInt16) throws(BrokerError) { try amqp.openChannel(channel) }
    func closeChannel(_ channel: UInt16) { amqp.closeChannel(channel) }

    func withQueues<Value>(_ body: (any QueueAccess) throws(BrokerError) -> Value) throws(BrokerError) -> Value {
        try amqp.openChannel(2)
        defer { amqp.closeChannel(2) }
        return try body(RabbitMQQueues(amqp, channel: 2))
    }

    func translate(_ event: AMQPEvent) -> [BrokerEvent] {
        switch event {
        case .consumerCancelled(let channel, _): return [.consumerCancelled(channel: channel)]
        case .channelClosed(let channel, let error): return [.channelClosed(channel: channel, error)]
        case .blocked(let reason): return [.blocked(reason: reason)]
        case .unblocked: return [.unblocked]
        case .pong(let channel): return [.pong(channel: channel)]
        case .confirmed(confirms?.number, let tag, let multiple): return settle(tag, multiple, nil)
        case .nacked(confirms?.number, let tag, let multiple):
            confirms?.noteNack()
            return settle(tag, multiple, BrokerError(.nacked, attempt: "publishing", reason: "the broker rejected it"))
        case .confirmed, .nacked, .returned: return []
        }
    }

    private func settle(_ tag: UInt64, _ multiple: Bool, _ error: BrokerError?) -> [BrokerEvent] {
        let settled = unconfirmed.filter { $0 == tag || multiple && $0 < tag }
        unconfirmed.subtract(settled)
        return settled.sorted().map { .confirmed(id: $0, error) }
    }

    // MARK: Consuming

    func prepare(for worker: ConsumerSetup) throws(BrokerError) { try topology.prepare(worker, on: amqp) }
    func prepare(_ queue: QueueSettings) throws(BrokerError) { try topology.declare(queue, on: amqp) }

    func limitPrefetch(_ count: UInt16, channel: UInt16) throws(BrokerError) {
        try amqp.limitPrefetch(count, channel: channel)
    }

    func consume(_ queue: String, consumerTag: String, channel: UInt16) throws(BrokerError) {
        try amqp.consume(queue, consumerTag: consumerTag, channel: channel)
    }

    func cancelConsumer(_ consumerTag: String, channel: UInt16) throws(BrokerError) {
        try amqp.cancelConsumer(consumerTag, channel: channel)
    }

    func acknowledge(_ tag: UInt64, multiple: Bool, channel: UInt16) {
        amqp.acknowledge(tag, multiple: multiple, channel: channel)
    }

    func flushAcknowledgements() throws(BrokerError) { try amqp.flushAcknowledgements() }

    /// RabbitMQ 4.3 does not count `basic.nack` as a failed delivery, unlike `basic.reject`.
    func requeue(_ tag: UInt64, channel: UInt16) throws(BrokerError) {
        try amqp.nack(tag, multiple: false, requeue: true, channel: channel)
    }

    func reject(_ tag: UInt64, requeue: Bool, channel: UInt16) throws(BrokerError) {
        try amqp.reject(tag, requeue: requeue, channel: channel)
    }

    func ping(channel: UInt16) throws(BrokerError) { try amqp.ping(channel: channel) }

    // MARK: Broadcasts

    func declare(_ exchange: Exchange, channel: UInt16) throws(BrokerError) {
        try amqp.declare(exchange, channel: channel)
    }

    func subscribe(_ subscription: Subscription, channel: UInt16) throws(BrokerError) {
        let times = ["x-expires": subscription.expiry, "x-message-ttl": subscription.messageTTL].compactMapValues { $0 }
        _ = try amqp.declareQueue(
            subscription.name,
            durable: false,
            exclusive: true,
            autoDelete: true,
            arguments: times.mapValues { .integer(Int32(clamping: $0.nanoseconds / 1_000_000)) },
            channel: channel
        )
        for key in subscription.keys { try listen(true, to: key, in: subscription, channel: channel) }
        try amqp.consume(subscription.name, consumerTag: subscription.tag, noAck: true, channel: channel)
    }

    func listen(_ isListening: Bool, to key: String, in subscription: Subscription, channel: UInt16) throws(BrokerError)
    {
        if isListening {
            try amqp.bindQueue(subscription.name, exchange: subscription.exchange, routingKey: key, channel: channel)
        } else {
            try amqp.unbindQueue(subscription.name, exchange: subscription.exchange, routingKey: key, channel: channel)
        }
    }

    func send(_ message: BrokerMessage, channel: UInt16) throws(BrokerError) {
        try amqp.publish(
            exchange: message.exchange,
            routingKey: message.routingKey,
            mandatory: message.mandatory,
            properties: message.properties,
            body: message.body,
            channel: channel
        )
    }

    func sendConfirmed(_ message: BrokerMessage) throws(BrokerError) -> UInt64 {
        var channel = confirms ?? AMQPConfirmChannel(numbers: (4, 5))
        if confirms == nil {
            try channel.open(on: amqp)
        } else if channel.needsReplacement, unconfirmed.isEmpty {
            try channel.replace(on: amqp)
            published = 0
        }
        confirms = channel
        try send(message, channel: channel.number)
        published += 1
        unconfirmed.insert(published)
        return published
    }
}
