import ChardAMQP
import DequeModule

/// Gives the consumers of several queues one prefetch limit, as Celery does on RabbitMQ 3.
///
/// Such a limit applies to one AMQP channel, so all these consumers run on this channel. A *member* is a channel of the
/// `BrokerConnection` whose consumer runs here. It keeps its own AMQP channel for everything else, and its deliveries
/// from both channels are renumbered into one sequence of tags.
final class SharedChannel {
    /// A delivery as the broker knows it.
    typealias Tag = (channel: UInt16, number: UInt64)

    private struct Member {
        let queue: String
        var prefetch: UInt16 = 0
        var consumerTags: Set<String> = []
        /// The broker's tags of the unsettled deliveries, by the tags that the delegate knows.
        var unsettled: [UInt64: Tag] = [:]
        /// The lowest tag that no acknowledgement with `multiple` has covered.
        var firstOpenTag: UInt64 = 1
        var lastTag: UInt64 = 0
    }

    static let number: UInt16 = 8

    private let amqp: AMQPConnection
    private var members: [UInt16: Member] = [:]
    /// The shared limit that was sent to the broker. Nil while the channel is closed.
    private var appliedLimit: UInt16?
    /// The shared limit that the channel should have.
    private var limit: UInt16 = 0
    /// The per-consumer limit that the channel gives to its next consumer.
    private var consumerLimit: UInt16 = 0
    /// The members whose pings wait for a reply on this channel. Nil stands for a member that was removed.
    private var pings: Deque<UInt16?> = []

    init(_ amqp: AMQPConnection) { self.amqp = amqp }

    var isUsed: Bool { !members.isEmpty || appliedLimit != nil }

    func contains(_ channel: UInt16) -> Bool { members[channel] != nil }

    /// Adds a member unless it is one, and changes the shared limit.
    func add(_ channel: UInt16, queue: String, limit: UInt16) throws(BrokerError) {
        if members[channel] == nil { members[channel] = Member(queue: queue) }
        self.limit = limit
        guard let previous = appliedLimit, previous != limit else { return }
        try amqp.withoutWaiting { () throws(BrokerError) in
            try amqp.limitPrefetch(limit, isGlobal: true, channel: Self.number)
        }
        appliedLimit = limit
    }

    /// Removes a member. Its consumers are cancelled and its deliveries requeued, as if its channel were closed.
    func remove(_ channel: UInt16) {
        guard let member = members.removeValue(forKey: channel) else { return }
        // The member's pings keep their positions, so that later replies still match.
        pings = Deque(pings.map { $0 == channel ? nil : $0 })
        for tag in member.consumerTags { try? amqp.cancelConsumer(tag, channel: Self.number) }
        let sharedTags = member.unsettled.values.filter { $0.channel == Self.number }.map(\.number)
        for tag in sharedTags.sorted() {
            try? amqp.nack(tag, multiple: false, requeue: true, channel: Self.number)
        }
    }

    /// Records that the broker has closed the channel. Returns the members, which the delegate must open again.
    func noteClosed() -> [UInt16] {
        appliedLimit = nil
        consumerLimit = 0
        pings = []
        for (channel, member) in members {
            members[channel]?.consumerTags = []
            members[channel]?.unsettled = member.unsettled.filter { $0.value.channel != Self.number }
        }
        return members.keys.sorted()
    }

    // MARK: Consumers

    func notePrefetch(_ count: UInt16, channel: UInt16) { members[channel]?.prefetch = count }

    /// Starts a member's consumer. Returns false if the consumer does not belong on this channel.
    func consume(_ queue: String, consumerTag: String, channel: UInt16) throws(BrokerError) -> Bool {
        guard let member = members[channel], member.queue == queue else { return false }
        if appliedLimit == nil { try amqp.openChannel(Self.number) }

        // A limit for each consumer cancels the shared one, which must therefore follow it.
        let memberLimit = member.prefetch == limit ? 0 : member.prefetch
        if memberLimit != consumerLimit { try amqp.limitPrefetch(memberLimit, channel: Self.number) }
        if memberLimit != consumerLimit || appliedLimit != limit {
            try amqp.limitPrefetch(limit, isGlobal: true, channel: Self.number)
        }
        appliedLimit = limit
        consumerLimit = memberLimit

        let tag = NumberedConsumer.tag(consumerTag, number: channel)
        try amqp.consume(queue, consumerTag: tag, channel: Self.number)
        members[channel]?.consumerTags.insert(tag)
        return true
    }

    /// Cancels a member's consumer. Returns false if the consumer is not on this channel.
    func cancelConsumer(_ consumerTag: String, channel: UInt16) throws(BrokerError) -> Bool {
        let tag = NumberedConsumer.tag(consumerTag, number: channel)
        guard members[channel]?.consumerTags.remove(tag) != nil else { return false }
        try amqp.cancelConsumer(tag, channel: Self.number)
        return true
    }

    // MARK: Deliveries

    /// Gives a member's delivery the member's channel and next tag.
    ///
    /// - Returns: False if the member was removed, in which case the delivery is requeued.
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
        members[channel]?.unsettled[last + 1] = (delivery.channel, delivery.deliveryTag)
        delivery.channel = channel
        delivery.deliveryTag = last + 1
        return true
    }

    /// Marks a member's deliveries as settled, and returns the broker's tags to acknowledge or reject.
    func settle(_ tag: UInt64, multiple: Bool, channel: UInt16) -> [Tag] {
        guard let first = multiple ? members[channel]?.firstOpenTag : tag, first <= tag else { return [] }
        if multiple { members[channel]?.firstOpenTag = tag + 1 }
        return (first...tag).compactMap { members[channel]?.unsettled.removeValue(forKey: $0) }
    }

    // MARK: Pings

    /// Pings for a member. Its acknowledgements are on two channels, so this channel is pinged first, and the member's
    /// own channel after the reply.
    func ping(for channel: UInt16) throws(BrokerError) {
        guard appliedLimit != nil else { return try amqp.ping(channel: channel) }
        pings.append(channel)
        try amqp.ping(channel: Self.number)
    }

    func handlePong() throws(BrokerError) {
        guard let ping = pings.popFirst(), let channel = ping, contains(channel) else { return }
        try amqp.ping(channel: channel)
    }
}
