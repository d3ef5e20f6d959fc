import ChardAMQP
import ChardIO
import Synchronization

/// Presents an `AMQPConnection` as a `BrokerConnection`.
final class RabbitMQConnection: BrokerConnection {
    private static let queueOperationsChannel: UInt16 = 2
    /// The ``NumberedConsumer`` number of all consumers of delay gates.
    private static let gateConsumer: UInt16 = 1
    /// The prefetch limit on a gate, which forwards to its queue whatever no consumer takes at once.
    ///
    /// The limit can be high, because these messages leave the worker within seconds.
    private static let gatePrefetch: UInt16 = 5000
    /// How long gates are not consumed after such a consumer has failed to start.
    private static let gateRetryDelay = Duration.seconds(3600)

    private let amqp: AMQPConnection
    private let topology: WorkerTopology
    private let confirms: SessionConfirms
    private let shared: SharedChannel
    let fetches: RabbitMQFetches
    /// The tags of the consumers of delay gates, as the delegate knows them.
    private var gateTags: Set<String> = []
    private var hasConsumedGates = false
    /// How often each consumer was cancelled, which gives its next one another tag.
    private var cancellations: [String: Int] = [:]
    /// Events that were produced locally, and that the session has yet to pass to its delegate.
    var pendingEvents: [BrokerEvent] = []

    init(_ amqp: AMQPConnection, topology: WorkerTopology) {
        self.amqp = amqp
        self.topology = topology
        confirms = SessionConfirms(amqp)
        shared = SharedChannel(amqp)
        fetches = RabbitMQFetches(amqp)
    }

    var url: BrokerURL { amqp.url }
    var server: String { "RabbitMQ \(amqp.brokerVersion)" }
    var heartbeat: Int { amqp.heartbeat }
    var hasInput: Bool { amqp.hasInput }
    /// Nil if the broker's version cannot be parsed.
    private var version: RabbitMQVersion? { RabbitMQVersion(amqp.brokerVersion) }

    func openChannel(_ channel: UInt16) throws(BrokerError) {
        // A refused call may have closed it without an event.
        fetches.remove(channel)
        try amqp.openChannel(channel)
    }

    func closeChannel(_ channel: UInt16) {
        shared.remove(channel)
        fetches.remove(channel)
        amqp.closeChannel(channel)
    }

    func withQueues<Value>(_ body: (any QueueAccess) throws(BrokerError) -> Value) throws(BrokerError) -> Value {
        let channel = Self.queueOperationsChannel
        try amqp.openChannel(channel)
        defer { amqp.closeChannel(channel) }
        return try body(RabbitMQQueues(amqp, channel: channel))
    }

    // MARK: Receiving

    /// Gives deliveries their origin, and the channel and tag by which the delegate knows them.
    func translate(_ batch: DeliveryBatch) throws(BrokerError) -> DeliveryBatch {
        let hasNumberedConsumers = hasConsumedGates || !fetches.isEmpty
        guard shared.isUsed || (hasNumberedConsumers && batch.deliveries.contains(where: { $0.consumer != 0 })) else {
            return batch
        }

        var deliveries: [BrokerDelivery] = []
        for var delivery in batch.deliveries {
            if delivery.consumer == Self.gateConsumer { delivery.origin = .delayQueue }
            if !fetches.isEmpty { try fetches.handleDelivery(&delivery) }
            if try shared.renumber(&delivery) { deliveries.append(delivery) }
        }
        return DeliveryBatch(bytes: batch.bytes, deliveries: deliveries)
    }

    /// Handles the events of the connection's own channels and consumers, and returns the events for the delegate.
    func translate(_ event: AMQPEvent) throws(BrokerError) -> [BrokerEvent] {
        switch event {
        case .consumerCancelled(SharedChannel.number, let tag):
            return [.consumerCancelled(channel: NumberedConsumer.number(in: tag.utf8))]
        case .consumerCancelled(_, let tag) where NumberedConsumer.number(in: tag.utf8) == Self.gateConsumer:
            // The gate was deleted. Once it exists again, it passes messages on to their queue.
            gateTags = gateTags.filter { brokerTag(of: $0) != tag }
            return []
        case .channelClosed(SharedChannel.number, let error):
            return shared.noteClosed().map { .channelClosed(channel: $0, error) }
        case .pong(SharedChannel.number):
            try shared.handlePong()
            return []
        case .queueStatus(let channel, let status):
            try fetches.handleStatus(status, channel: channel)
            return []
        case .consumerEnded(let tag): return try fetches.handleEnd(of: tag).map { .fetchedNothing(id: $0) }
        case .consumerCancelled(let channel, let tag):
            let wasForFetch = try fetches.handleCancellation(of: tag)
            return wasForFetch ? [] : [.consumerCancelled(channel: channel)]
        case .channelClosed(let channel, let error):
            fetches.remove(channel)
            return [.channelClosed(channel: channel, error)]
        case .blocked(let reason): return [.blocked(reason: reason)]
        case .unblocked: return [.unblocked]
        case .pong(let channel): return [.pong(channel: channel)]
        case .confirmed(confirms.channelNumber, let tag, let multiple):
            return confirms.handleAck(tag, multiple: multiple)
        case .nacked(confirms.channelNumber, let tag, let multiple):
            return confirms.handleNack(tag, multiple: multiple)
        case .confirmed, .nacked, .returned, .gotNothing: return []
        }
    }

    // MARK: Consuming

    func prepare(for worker: ConsumerSetup) throws(BrokerError) { try topology.prepare(worker, on: amqp) }
    func prepare(_ queue: QueueSettings) throws(BrokerError) { try topology.declare(queue, on: amqp) }

    func limitPrefetch(_ count: UInt16, channel: UInt16) throws(BrokerError) {
        shared.notePrefetch(count, channel: channel)
        try amqp.limitPrefetch(count, channel: channel)
    }

    func sharePrefetch(_ count: UInt16, of queue: String, channel: UInt16) throws(BrokerError) {
        guard topology.broker.mayShareChannel, let version, version.hasSharedPrefetch else { return }
        try shared.add(channel, queue: queue, limit: count)
    }

    func consume(_ queue: String, consumerTag: String, channel: UInt16) throws(BrokerError) {
        do throws(BrokerError) {
            if try shared.consume(queue, consumerTag: consumerTag, channel: channel) { return }
        } catch {
            // Code 540 (not implemented) means that the virtual host's default has made the queue a quorum queue.
            // The next connection does without the shared limit.
            if error.code == .connectionLost(540) { topology.broker.hasRefusedSharing.store(true, ordering: .relaxed) }
            let otherMembers = shared.noteClosed().filter { $0 != channel }
            pendingEvents += otherMembers.map { .channelClosed(channel: $0, error) }
            if !error.endsConnection { closeChannel(channel) }
            throw error
        }
        try amqp.consume(queue, consumerTag: brokerTag(of: consumerTag), channel: channel)
    }

    /// Consumes the queue's delay gate. This changes the prefetch limit for later consumers of the channel.
    func consumeDelayed(of queue: String, consumerTag: String, channel: UInt16) throws(BrokerError) -> Bool {
        let gate = DelayGate(target: queue).name
        let broker = topology.broker
        guard MonotonicTime.now.nanoseconds >= broker.gateConsumersResumeAt.load(ordering: .relaxed) else {
            return false
        }
        guard amqp.awaitsConsumers || gateTags.contains(consumerTag) else { return false }

        if amqp.awaitsConsumers, try !isAccessible(gate) { return false }

        do throws(BrokerError) {
            try amqp.limitPrefetch(Self.gatePrefetch, channel: channel)
            try amqp.consume(gate, consumerTag: brokerTag(of: consumerTag, isGate: true), channel: channel)
        } catch {
            // The gate may lack a majority, or the user a permission. The next connection does without it.
            let resumeTime = MonotonicTime.now.advanced(by: Self.gateRetryDelay)
            broker.gateConsumersResumeAt.store(resumeTime.nanoseconds, ordering: .relaxed)
            throw BrokerError(kind: .unavailable, attempt: error.attempt, reason: error.reason)
        }
        gateTags.insert(consumerTag)
        hasConsumedGates = true
        return true
    }

    /// Whether the broker reports the queue's status. Throws only if the connection has ended.
    private func isAccessible(_ queue: String) throws(BrokerError) -> Bool {
        do throws(BrokerError) {
            _ = try withQueues { (queues) throws(BrokerError) in try queues.status(of: queue) }
            return true
        } catch {
            if error.endsConnection { throw error }
            return false
        }
    }

    /// The tag by which the broker knows one of the delegate's consumers.
    private func brokerTag(of consumer: String, isGate: Bool = false) -> String {
        let tag = cancellations[consumer].map { "\(consumer).\($0)" } ?? consumer
        return isGate || gateTags.contains(consumer) ? NumberedConsumer.tag(tag, number: Self.gateConsumer) : tag
    }

    func cancelConsumer(_ consumerTag: String, channel: UInt16) throws(BrokerError) {
        guard try !shared.cancelConsumer(consumerTag, channel: channel) else { return }
        try amqp.cancelConsumer(brokerTag(of: consumerTag), channel: channel)
        // With the same tag, a quorum queue would count this consumer's messages against the next one's window. Before
        // RabbitMQ 3.13, it could also crash the channel.
        cancellations[consumerTag, default: 0] += 1
    }

    func withoutWaiting(_ body: () throws(BrokerError) -> Void) throws(BrokerError) { try amqp.withoutWaiting(body) }

    func fetch(from queue: String, id: UInt32, channel: UInt16) throws(BrokerError) {
        try fetches.fetch(from: queue, id: id, channel: channel)
    }

    func acknowledge(_ tag: UInt64, multiple: Bool, channel: UInt16) {
        guard shared.contains(channel) else { return amqp.acknowledge(tag, multiple: multiple, channel: channel) }
        for tag in shared.settle(tag, multiple: multiple, channel: channel) {
            amqp.acknowledge(tag.number, multiple: false, channel: tag.channel)
        }
    }

    /// Marks one delivery as settled, and returns the channel and tag by which the broker knows it.
    private func settleDelivery(_ tag: UInt64, channel: UInt16) -> SharedChannel.Tag? {
        guard shared.contains(channel) else { return (channel, tag) }
        return shared.settle(tag, multiple: false, channel: channel).first
    }

    func flushAcknowledgements() throws(BrokerError) { try amqp.flushAcknowledgements() }

    /// RabbitMQ 4.3 does not count `basic.nack` as a failed delivery, unlike `basic.reject`.
    func requeue(_ tag: UInt64, channel: UInt16) throws(BrokerError) {
        guard let tag = settleDelivery(tag, channel: channel) else { return }
        try amqp.nack(tag.number, multiple: false, requeue: true, channel: tag.channel)
    }

    func reject(_ tag: UInt64, requeue: Bool, channel: UInt16) throws(BrokerError) {
        guard let tag = settleDelivery(tag, channel: channel) else { return }
        try amqp.reject(tag.number, requeue: requeue, channel: tag.channel)
    }

    func ping(channel: UInt16) throws(BrokerError) {
        if shared.contains(channel) { try shared.ping(for: channel) } else { try amqp.ping(channel: channel) }
    }

    // MARK: Broadcasts

    func declare(_ exchange: Exchange, channel: UInt16) throws(BrokerError) {
        try amqp.declare(exchange, channel: channel)
    }

    func subscribe(_ subscription: Subscription, channel: UInt16) throws(BrokerError) {
        var arguments: [String: QueueArgument] = [:]
        arguments["x-expires"] = Self.milliseconds(subscription.expiry)
        arguments["x-message-ttl"] = subscription.messageTTL.map(Self.milliseconds)
        _ = try amqp.declareQueue(
            subscription.name,
            durable: false,
            exclusive: true,
            autoDelete: true,
            arguments: arguments,
            channel: channel
        )
        for key in subscription.keys { try listen(true, to: key, in: subscription, channel: channel) }
        try amqp.consume(subscription.name, consumerTag: subscription.tag, noAck: true, channel: channel)
    }

    private static func milliseconds(_ duration: Duration) -> QueueArgument {
        .integer(Int32(clamping: duration.nanoseconds / 1_000_000))
    }

    func listen(
        _ isListening: Bool,
        to key: String,
        in subscription: Subscription,
        channel: UInt16
    ) throws(BrokerError) {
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
        try send(message, channel: try confirms.openChannel())
        return confirms.notePublished()
    }
}
