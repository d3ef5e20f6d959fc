import ChardClient
import ChardIO

/// A session with the memory broker, which is also its own connection. It polls, because tests move the broker's clock.
final class MemorySession: BrokerSession, BrokerConnection {
    private static let pollInterval = Duration.milliseconds(2)

    private struct Consumer {
        let queue: String
        let tag: String
        /// The most unacknowledged messages that the consumer may have, or 0 for no limit.
        let prefetch: Int
        /// Whether the consumer owns a temporary queue for broadcasts. Its messages need no acknowledgement.
        let isSubscription: Bool
    }

    /// A request for a single message.
    private struct Fetch {
        let queue: String
        let id: UInt32
    }

    private struct DeliveredMessage {
        let entry: MemoryQueues.Entry
        /// The consumer that has received the message, or nil if it was fetched.
        let consumerTag: String?
    }

    private struct Channel {
        var consumers: [Consumer] = []
        /// The limit for the consumers that start from now on.
        var prefetch = 0
        var lastTag: UInt64 = 0
        /// The fetches that have not been served yet.
        var fetches: [Fetch] = []
        /// The delivered messages by their delivery tags.
        var unacknowledged: [UInt64: DeliveredMessage] = [:]

        /// Whether a consumer's prefetch limit allows another delivery.
        func hasRoom(for consumer: Consumer) -> Bool {
            guard consumer.prefetch != 0 else { return true }
            let heldCount = unacknowledged.values.count { $0.consumerTag == consumer.tag }
            return heldCount < consumer.prefetch
        }
    }

    weak var delegate: (any BrokerSessionDelegate)?
    private let servers: MemoryServers
    private let queues: MemoryQueueAccess
    private var isConnected = false
    private var isClosed = false
    private var channels: [UInt16: Channel] = [:]
    /// The events that the next turn passes to the delegate.
    private var events: [BrokerEvent] = []
    private var lastConfirmID: UInt64 = 0

    init(_ servers: MemoryServers) {
        self.servers = servers
        self.queues = MemoryQueueAccess(servers)
    }

    var connection: (any BrokerConnection)? { isConnected ? self : nil }
    var interest: ReactorInterest? { nil }
    var url: BrokerURL { BrokerURL() }
    var server: String { "memory" }
    var heartbeat: Int { 0 }
    var hasInput: Bool { !events.isEmpty }

    func turn(now: MonotonicTime, ready: ReactorEvents) -> MonotonicTime {
        guard !isClosed else { return .distantFuture }
        do throws(BrokerError) {
            if !isConnected { try delegate?.sessionDidConnect(self) }
            isConnected = true

            let time = servers.clock.wallTime
            servers.broker { $0.advance(to: time) }

            for number in channels.keys.sorted() {
                while let batch = takeDelivery(on: number) { try delegate?.session(self, received: batch) }
            }
            for event in exchange(&events, with: []) { try delegate?.session(self, received: event) }
        } catch {
            if !isConnected { delegate?.sessionCannotConnect(error) }
            lose(error)
        }
        return now.advanced(by: Self.pollInterval)
    }

    func lose(_ error: BrokerError) {
        for number in channels.keys { closeChannel(number) }
        events = []
        let wasConnected = exchange(&isConnected, with: false)
        if wasConnected, !isClosed { delegate?.sessionDidLose(error) }
    }

    func close() {
        isClosed = true
        lose(BrokerError(kind: .invalid, attempt: "using the broker", reason: "the session was closed"))
    }

    func shutDown() { close() }

    /// Takes a channel's next message from its queue. Fetches are served before consumers.
    private func takeDelivery(on number: UInt16) -> DeliveryBatch? {
        takeFetched(on: number) ?? takeConsumed(on: number)
    }

    private func takeFetched(on number: UInt16) -> DeliveryBatch? {
        guard var channel = channels[number] else { return nil }
        defer { channels[number] = channel }

        while !channel.fetches.isEmpty {
            let fetch = channel.fetches.removeFirst()
            guard let entry = servers.broker({ $0.take(from: fetch.queue) }) else {
                events.append(.fetchedNothing(id: fetch.id))
                continue
            }

            channel.lastTag += 1
            channel.unacknowledged[channel.lastTag] = DeliveredMessage(entry: entry, consumerTag: nil)
            return .single(
                entry.message,
                redelivered: entry.isRedelivered,
                origin: .fetch(id: fetch.id),
                channel: number,
                tag: channel.lastTag
            )
        }
        return nil
    }

    private func takeConsumed(on number: UInt16) -> DeliveryBatch? {
        guard var channel = channels[number] else { return nil }
        for consumer in channel.consumers {
            // The broker cancels the consumers of a queue that has been deleted.
            guard servers.broker({ $0.routing.queues[consumer.queue] != nil }) else {
                cancelConsumer(consumer.tag, channel: number)
                events.append(.consumerCancelled(channel: number))
                return takeDelivery(on: number)
            }

            guard channel.hasRoom(for: consumer) else { continue }
            guard let entry = servers.broker({ $0.take(from: consumer.queue) }) else { continue }

            channel.lastTag += 1
            if !consumer.isSubscription {
                channel.unacknowledged[channel.lastTag] = DeliveredMessage(entry: entry, consumerTag: consumer.tag)
            }
            channels[number] = channel
            return .single(entry.message, redelivered: entry.isRedelivered, channel: number, tag: channel.lastTag)
        }
        return nil
    }

    func openChannel(_ channel: UInt16) { channels[channel] = Channel() }

    func closeChannel(_ channel: UInt16) {
        for consumer in channels[channel]?.consumers ?? [] { cancelConsumer(consumer.tag, channel: channel) }
        let entries = channels.removeValue(forKey: channel)?.unacknowledged.values.map(\.entry) ?? []
        servers.broker { queues in
            for entry in entries { queues.requeue(entry) }
        }
    }

    func withQueues<Value>(_ body: (any QueueAccess) throws(BrokerError) -> Value) throws(BrokerError) -> Value {
        try body(queues)
    }

    // MARK: Consuming

    func prepare(for worker: ConsumerSetup) {
        for queue in worker.partitions { queues.declare(queue) }
    }

    func prepare(_ queue: QueueSettings) { queues.declare(queue) }
    func limitPrefetch(_ count: UInt16, channel: UInt16) { channels[channel]?.prefetch = Int(count) }

    func consume(_ queue: String, consumerTag: String, channel: UInt16) throws(BrokerError) {
        let prefetch = channels[channel]?.prefetch ?? 0
        try start(Consumer(queue: queue, tag: consumerTag, prefetch: prefetch, isSubscription: false), on: channel)
    }

    func sharePrefetch(_ count: UInt16, of queue: String, channel: UInt16) {}
    func consumeDelayed(of queue: String, consumerTag: String, channel: UInt16) -> Bool { false }

    func fetch(from queue: String, id: UInt32, channel: UInt16) {
        channels[channel]?.fetches.append(Fetch(queue: queue, id: id))
    }

    /// Starts a consumer. As on RabbitMQ, a failure closes the channel.
    private func start(_ consumer: Consumer, on channel: UInt16) throws(BrokerError) {
        do {
            try servers.broker { (queues) throws(BrokerError) in
                if !consumer.isSubscription {
                    try queues.routing.require(consumer.queue)
                } else if queues.routing.queues[consumer.queue] != nil {
                    throw BrokerError(kind: .inUse, attempt: "subscribing as \(consumer.queue)", reason: "it is in use")
                }
                queues.routing.queues[consumer.queue, default: 0] += 1
            }
            channels[channel]?.consumers.append(consumer)
        } catch {
            closeChannel(channel)
            throw error
        }
    }

    func cancelConsumer(_ consumerTag: String, channel: UInt16) {
        guard let consumer = channels[channel]?.consumers.first(where: { $0.tag == consumerTag }) else { return }
        channels[channel]?.consumers.removeAll { $0.tag == consumerTag }
        servers.broker { queues in
            if consumer.isSubscription {
                queues.delete(consumer.queue)
            } else {
                queues.routing.queues[consumer.queue]? -= 1
            }
        }
    }

    func acknowledge(_ tag: UInt64, multiple: Bool, channel: UInt16) {
        let remaining = channels[channel]?.unacknowledged.filter { multiple ? $0.key > tag : $0.key != tag }
        channels[channel]?.unacknowledged = remaining ?? [:]
    }

    func flushAcknowledgements() {}
    func requeue(_ tag: UInt64, channel: UInt16) { reject(tag, requeue: true, channel: channel) }

    func reject(_ tag: UInt64, requeue: Bool, channel: UInt16) {
        guard let entry = channels[channel]?.unacknowledged.removeValue(forKey: tag)?.entry, requeue else { return }
        servers.broker { $0.requeue(entry) }
    }

    func ping(channel: UInt16) { events.append(.pong(channel: channel)) }

    // MARK: Broadcasts

    func declare(_ exchange: Exchange, channel: UInt16) { queues.declare(exchange) }

    func subscribe(_ subscription: Subscription, channel: UInt16) throws(BrokerError) {
        try start(
            Consumer(queue: subscription.name, tag: subscription.tag, prefetch: 0, isSubscription: true),
            on: channel
        )
        for key in subscription.keys { listen(true, to: key, in: subscription, channel: channel) }
    }

    func listen(_ isListening: Bool, to key: String, in subscription: Subscription, channel: UInt16) {
        let binding = MemoryRouting.Binding(exchange: subscription.exchange, key: key, queue: subscription.name)
        servers.broker { queues in
            if isListening {
                queues.routing.bindings.insert(binding)
            } else {
                queues.routing.bindings.remove(binding)
            }
        }
    }

    func send(_ message: BrokerMessage, channel: UInt16) throws(BrokerError) {
        _ = try queues.publish([message], timeout: .zero)
    }

    func sendConfirmed(_ message: BrokerMessage) throws(BrokerError) -> UInt64 {
        try send(message, channel: 0)
        lastConfirmID += 1
        events.append(.confirmed(id: lastConfirmID, nil))
        return lastConfirmID
    }
}
