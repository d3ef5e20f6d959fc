import ChardClient
import ChardIO

/// A session with the memory broker, which is also its connection. It polls, because tests move the broker's clock.
final class MemorySession: BrokerSession, BrokerConnection {
    private struct Consumer {
        let queue: String
        let tag: String
        let prefetch: Int
        let isSubscription: Bool
    }

    private struct Channel {
        var consumers: [Consumer] = []
        var prefetch = 0
        var lastTag: UInt64 = 0
        var fetches: [(queue: String, id: UInt32)] = []
        var unanswered: [UInt64: (entry: MemoryQueues.Entry, consumerTag: String)] = [:]
    }

    weak var delegate: (any BrokerSessionDelegate)?
    private let servers: MemoryServers
    private let queues: MemoryQueueAccess
    private var (isConnected, isClosed) = (false, false)
    private var channels: [UInt16: Channel] = [:]
    private var events: [BrokerEvent] = []
    private var published: UInt64 = 0

    init(_ servers: MemoryServers) { (self.servers, queues) = (servers, MemoryQueueAccess(servers)) }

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
                while let batch = nextDelivery(on: number) { try delegate?.session(self, received: batch) }
            }
            for event in exchange(&events, with: []) { try delegate?.session(self, received: event) }
        } catch {
            if !isConnected { delegate?.sessionCannotConnect(error) }
            lose(error)
        }
        return now.advanced(by: .milliseconds(2))
    }

    func lose(_ error: BrokerError) {
        for number in channels.keys { closeChannel(number) }
        events = []
        if exchange(&isConnected, with: false), !isClosed { delegate?.sessionDidLose(error) }
    }

    func close() {
        isClosed = true
        lose(BrokerError(kind: .invalid, attempt: "using the broker", reason: "the session was closed"))
    }

    func shutDown() { close() }

    private func nextDelivery(on number: UInt16) -> DeliveryBatch? {
        guard var channel = channels[number] else { return nil }
        while !channel.fetches.isEmpty {
            let (queue, id) = channel.fetches.removeFirst()
            defer { channels[number] = channel }
            guard let entry = servers.broker({ $0.take(from: queue) }) else {
                events.append(.fetchedNothing(id: id))
                continue
            }
            channel.lastTag += 1
            channel.unanswered[channel.lastTag] = (entry, "")
            let message = entry.message
            let isRedelivered = entry.isRedelivered
            return .single(
                message,
                redelivered: isRedelivered,
                origin: .fetch(id: id),
                channel: number,
                tag: channel.lastTag
            )
        }
        for consumer in channel.consumers {
            guard servers.broker({ $0.routing.queues[consumer.queue] != nil }) else {
                cancelConsumer(consumer.tag, channel: number)
                events.append(.consumerCancelled(channel: number))
                return nextDelivery(on: number)
            }
            let held = channel.unanswered.values.count { $0.consumerTag == consumer.tag }
            guard consumer.prefetch == 0 || held < consumer.prefetch,
                let entry = servers.broker({ $0.take(from: consumer.queue) })
            else { continue }
            channel.lastTag += 1
            if !consumer.isSubscription { channel.unanswered[channel.lastTag] = (entry, consumer.tag) }
            channels[number] = channel
            return .single(entry.message, redelivered: entry.isRedelivered, channel: number, tag: channel.lastTag)
        }
        return nil
    }

    func openChannel(_ channel: UInt16) { channels[channel] = Channel() }

    func closeChannel(_ channel: UInt16) {
        for consumer in channels[channel]?.consumers ?? [] { cancelConsumer(consumer.tag, channel: channel) }
        let entries = channels.removeValue(forKey: channel)?.unanswered.values.map(\.entry) ?? []
        servers.broker { queues in for entry in entries { queues.requeue(entry) } }
    }

    func withQueues<Value>(_ body: (any QueueAccess) throws(BrokerError) -> Value) throws(BrokerError) -> Value {
        try body(queues)
    }

    // MARK: Consuming

    func prepare(for worker: ConsumerSetup) { for queue in worker.partitions { queues.declare(queue) } }
    func prepare(_ queue: QueueSettings) { queues.declare(queue) }
    func limitPrefetch(_ count: UInt16, channel: UInt16) { channels[channel]?.prefetch = Int(count) }

    func consume(_ queue: String, consumerTag: String, channel: UInt16) throws(BrokerError) {
        let prefetch = channels[channel]?.prefetch ?? 0
        try start(Consumer(queue: queue, tag: consumerTag, prefetch: prefetch, isSubscription: false), on: channel)
    }

    func sharePrefetch(_ count: UInt16, of queue: String, channel: UInt16) {}
    func consumeDelayed(of queue: String, consumerTag: String, channel: UInt16) -> Bool { false }
    func fetch(from queue: String, id: UInt32, channel: UInt16) { channels[channel]?.fetches.append((queue, id)) }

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
        servers.broker {
            if consumer.isSubscription { $0.delete(consumer.queue) } else { $0.routing.queues[consumer.queue]? -= 1 }
        }
    }

    func acknowledge(_ tag: UInt64, multiple: Bool, channel: UInt16) {
        let rest = channels[channel]?.unanswered.filter { $0.key > tag || !multiple && $0.key < tag }
        channels[channel]?.unanswered = rest ?? [:]
    }

    func flushAcknowledgements() {}
    func requeue(_ tag: UInt64, channel: UInt16) { reject(tag, requeue: true, channel: channel) }

    func reject(_ tag: UInt64, requeue: Bool, channel: UInt16) {
        guard let entry = channels[channel]?.unanswered.removeValue(forKey: tag)?.entry, requeue else { return }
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
        servers.broker {
            if isListening { $0.routing.bindings.insert(binding) } else { $0.routing.bindings.remove(binding) }
        }
    }

    func send(_ message: BrokerMessage, channel: UInt16) throws(BrokerError) {
        _ = try queues.publish([message], timeout: .zero)
    }

    func sendConfirmed(_ message: BrokerMessage) throws(BrokerError) -> UInt64 {
        try send(message, channel: 0)
        published += 1
        events.append(.confirmed(id: published, nil))
        return published
    }
}
