import ChardAMQP
import ChardIO
import Synchronization

/// Presents an `AMQPConnection` as a `BrokerConnection`.
final class RabbitMQConnection: BrokerConnection {
    private static let queueOperationsChannel: UInt16 = 2
    private static let confirmChannels = (first: UInt16(4), second: UInt16(5))
    /// The ``NumberedConsumer`` number of all consumers of delay gates.
    private static let gateConsumer: UInt16 = 1
    /// The prefetch limit on a gate, which forwards to its queue whatever no consumer takes at once.
    ///
    /// The limit can be high, because these messages leave the worker within seconds.
    private static let gatePrefetch: UInt16 = 1000
    /// How long gates are not consumed after such a consumer has failed to start.
    private static let gateRetryDelay = Duration.seconds(3600)

    private let amqp: AMQPConnection
    private let topology: WorkerTopology
    /// The channel for confirmed messages. The first such message opens it.
    private var confirms: AMQPConfirmChannel?
    /// The delivery tag of the last message on that channel.
    private var published: UInt64 = 0
    private var unconfirmed: Set<UInt64> = []

    private let shared: SharedChannel
    let fetches: RabbitMQFetches
    /// The tags of the consumers of delay gates, as the delegate knows them.
    private var gateTags: Set<String> = []
    private var hasConsumedGates = false
    /// How often each consumer was cancelled, if its next one needs another tag.
    private var cancellations: [String: Int] = [:]
    /// Events that were produced locally, and that the session has yet to pass to its delegate.
    var pendingEvents: [BrokerEvent] = []

    init(_ amqp: AMQPConnection, topology: WorkerTopology) {
        self.amqp = amqp
        self.topology = topology
        shared = SharedChannel(amqp)
        fetches = RabbitMQFetches(amqp)
    }

    var url: BrokerURL { amqp.url }
    var server: String { "RabbitMQ \(amqp.brokerVersion)" }
    var heartbeat: Int { amqp.heartbeat }
    var hasInput: Bool { amqp.hasInput }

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
            if !fetches.isEmpty { try fetches.received(&delivery) }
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
            try shared.receivedPong()
            return []
        case .queueStatus(let channel, let status):
            try fetches.received(status, channel: channel)
            return []
        case .consumerEnded(let tag): return try fetches.hasEnded(tag).map { .fetchedNothing(id: $0) }
        case .consumerCancelled(let channel, let tag):
            return try fetches.wasCancelled(tag) ? [] : [.consumerCancelled(channel: channel)]
        case .channelClosed(let channel, let error):
            fetches.remove(channel)
            return [.channelClosed(channel: channel, error)]
        case .blocked(let reason): return [.blocked(reason: reason)]
        case .unblocked: return [.unblocked]
        case .pong(let channel): return [.pong(channel: channel)]
        case .confirmed(confirms?.number, let tag, let multiple): return settle(tag, multiple: multiple, error: nil)
        case .nacked(confirms?.number, let tag, let multiple):
            confirms?.noteNack()
            let error = BrokerError(.nacked, attempt: "publishing", reason: "the broker rejected it")
            return settle(tag, multiple: multiple, error: error)
        case .confirmed, .nacked, .returned, .gotNothing: return []
        }
    }

    /// Returns a `confirmed` event for each message that an ack or a nack covers.
    private func settle(_ tag: UInt64, multiple: Bool, error: BrokerError?) -> [BrokerEvent] {
        let settled = unconfirmed.filter { $0 == tag || (multiple && $0 < tag) }
        unconfirmed.subtract(settled)
        return settled.sorted().map { .confirmed(id: $0, error) }
    }

    // MARK: Consuming

    func prepare(for worker: ConsumerSetup) throws(BrokerError) { try topology.prepare(worker, on: amqp) }
    func prepare(_ queue: QueueSettings) throws(BrokerError) { try topology.declare(queue, on: amqp) }

    func limitPrefetch(_ count: UInt16, channel: UInt16) throws(BrokerError) {
        shared.notePrefetch(count, channel: channel)
        try amqp.limitPrefetch(count, channel: channel)
    }

    func sharePrefetch(_ count: UInt16, of queue: String, channel: UInt16) {
        if topology.broker.mayShareChannel, RabbitMQVersion(amqp.brokerVersion)?.hasSharedPrefetch == true {
            shared.add(channel, queue: queue, limit: count)
        }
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

        do throws(BrokerError) {
            if amqp.awaitsConsumers {
                _ = try withQueues { (queues) throws(BrokerError) in try queues.status(of: gate) }
            }
        } catch  where !error.endsConnection {
            return false
        }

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

    /// The tag by which the broker knows one of the delegate's consumers.
    private func brokerTag(of consumer: String, isGate: Bool = false) -> String {
        let tag = cancellations[consumer].map { "\(consumer).\($0)" } ?? consumer
        return isGate || gateTags.contains(consumer) ? NumberedConsumer.tag(tag, number: Self.gateConsumer) : tag
    }

    func cancelConsumer(_ consumerTag: String, channel: UInt16) throws(BrokerError) {
        guard try !shared.cancelConsumer(consumerTag, channel: channel) else { return }
        try amqp.cancelConsumer(brokerTag(of: consumerTag), channel: channel)
        // This applies to classic queues too, because their delay gates are quorum queues.
        if RabbitMQVersion(amqp.brokerVersion)?.allowsReusedTags == false {
            cancellations[consumerTag, default: 0] += 1
        }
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
        let lifetimes = ["x-expires": subscription.expiry, "x-message-ttl": subscription.messageTTL].compactMapValues {
            $0
        }
        _ = try amqp.declareQueue(
            subscription.name,
            durable: false,
            exclusive: true,
            autoDelete: true,
            arguments: lifetimes.mapValues { .integer(Int32(clamping: $0.nanoseconds / 1_000_000)) },
            channel: channel
        )
        for key in subscription.keys { try listen(true, to: key, in: subscription, channel: channel) }
        try amqp.consume(subscription.name, consumerTag: subscription.tag, noAck: true, channel: channel)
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
        var channel = confirms ?? AMQPConfirmChannel(numbers: Self.confirmChannels)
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
