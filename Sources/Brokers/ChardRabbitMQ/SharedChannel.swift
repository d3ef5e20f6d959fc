import ChardAMQP
import DequeModule

/// Gives the consumers of several queues one prefetch limit, as Celery does on RabbitMQ 3. Such a limit is for one channel.
///
/// So these consumers are all on this channel, while each *member*, a channel of the contract, keeps its own for
/// everything else. A member's deliveries from both channels get one sequence of tags.
final class SharedChannel {
    typealias Tag = (channel: UInt16, number: UInt64)

    private struct Member {
        let queue: String
        var prefetch: UInt16 = 0
        var consumerTags: Set<String> = []
        /// The broker's tags, by those that the delegate knows.
        var unanswered: [UInt64: Tag] = [:]
        var firstOpenTag: UInt64 = 1
        var lastTag: UInt64 = 0
    }

    static let number: UInt16 = 8

    private let amqp: AMQPConnection
    private var members: [UInt16: Member] = [:]
    /// Nil while the channel is closed.
    private var appliedLimit: UInt16?
    private var limit: UInt16 = 0
    /// What the channel gives to its next consumer.
    private var consumerLimit: UInt16 = 0
    /// The members whose pings wait for a reply on this channel.
    private var pings: Deque<UInt16> = []

    init(_ amqp: AMQPConnection) { self.amqp = amqp }

    var isUsed: Bool { !members.isEmpty || appliedLimit != nil }

    func contains(_ channel: UInt16) -> Bool { members[channel] != nil }

    func add(_ channel: UInt16, queue: String, limit: UInt16) {
        if members[channel] == nil { members[channel] = Member(queue: queue) }
        self.limit = limit
    }

    /// Requeues its deliveries, as closing a channel does.
    func remove(_ channel: UInt16) {
        guard let member = members.removeValue(forKey: channel) else { return }
        pings = Deque(pings.map { $0 == channel ? 0 : $0 })
        for tag in member.consumerTags { try? amqp.cancelConsumer(tag, channel: Self.number) }
        for tag in member.unanswered.values.filter({ $0.channel == Self.number }).map(\.number).sorted() {
            try? amqp.nack(tag, multiple: false, requeue: true, channel: Self.number)
        }
    }

    /// The broker has closed the channel. Returns the members, which the delegate must open again.
    func noteClosed() -> [UInt16] {
        appliedLimit = nil
        consumerLimit = 0
        pings = []
        for (channel, member) in members {
            members[channel]?.consumerTags = []
            members[channel]?.unanswered = member.unanswered.filter { $0.value.channel != Self.number }
        }
        return members.keys.sorted()
    }

    // MARK: Consumers

    func notePrefetch(_ count: UInt16, channel: UInt16) { members[channel]?.prefetch = count }

    /// False if the consumer does not belong on this channel.
    func consume(_ queue: String, consumerTag: String, channel: UInt16) throws(BrokerError) -> Bool {
        guard let member = members[channel], member.queue == queue else { return false }
        if appliedLimit == nil { try amqp.openChannel(Self.number) }
        // A limit for each consumer cancels the shared one, which must therefore follow it.
        let own = member.prefetch == limit ? 0 : member.prefetch
        if own != consumerLimit { try amqp.limitPrefetch(own, channel: Self.number) }
        if own != consumerLimit || appliedLimit != limit {
            try amqp.limitPrefetch(limit, isGlobal: true, channel: Self.number)
        }
        appliedLimit = limit
        consumerLimit = own
        let tag = NumberedConsumer.tag(consumerTag, number: channel)
        try amqp.consume(queue, consumerTag: tag, channel: Self.number)
        members[channel]?.consumerTags.insert(tag)
        return true
    }

    /// False if the consumer is not on this channel.
    func cancelConsumer(_ consumerTag: String, channel: UInt16) throws(BrokerError) -> Bool {
        let tag = NumberedConsumer.tag(consumerTag, number: channel)
        guard members[channel]?.consumerTags.remove(tag) != nil else { return false }
        try amqp.cancelConsumer(tag, channel: Self.number)
        return true
    }

    // MARK: Deliveries

    /// Gives a member's delivery its channel and tag. False if the member is gone; the delivery is then requeued.
    func renumber(_ delivery: inout BrokerDelivery) throws(BrokerError) -> Bool {
        let isShared = delivery.channel == Self.number
        let channel = isShared ? delivery.consumer : delivery.channel
        guard let last = members[channel]?.lastTag else {
            if isShared, appliedLimit != nil {
                try amqp.nack(delivery.deliveryTag, multiple: false, requeue: true, channel: Self.number)
            }
            return !isShared
        }
        members[channel]?.lastTag = last + 1
        members[channel]?.unanswered[last + 1] = (delivery.channel, delivery.deliveryTag)
        delivery.channel = channel
        delivery.deliveryTag = last + 1
        return true
    }

    /// The broker's tags for an answer to a member's deliveries.
    func answer(_ tag: UInt64, multiple: Bool, channel: UInt16) -> [Tag] {
        guard let first = multiple ? members[channel]?.firstOpenTag : tag, first <= tag else { return [] }
        if multiple { members[channel]?.firstOpenTag = tag + 1 }
        return (first...tag).compactMap { members[channel]?.unanswered.removeValue(forKey: $0) }
    }

    // MARK: Pings

    /// A member's answers are on two channels. So its ping goes to this one, and after the reply to its own.
    func ping(for channel: UInt16) throws(BrokerError) {
        guard appliedLimit != nil else { return try amqp.ping(channel: channel) }
        pings.append(channel)
        try amqp.ping(channel: Self.number)
    }

    func receivedPong() throws(BrokerError) {
        if let channel = pings.popFirst(), contains(channel) { try amqp.ping(channel: channel) }
    }
}
