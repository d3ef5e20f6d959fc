@testable import ChardEngine
@testable import ChardMemory

/// The broker's side of a worker's connection. The worker's answers take effect with the next `transmit`, and are lost if
/// the connection ends before that.
final class SimulatedConnection: BrokerConnection, ConfirmingConnection {
    private struct Tag: Hashable {
        let channel: UInt16
        let number: UInt64
    }

    struct Consumer {
        enum Source {
            case queue
            case delays
        }

        /// Its deliveries count against its prefetch, and against no later consumer's.
        let number: Int
        let tag: String
        let channel: UInt16
        let queue: String
        let source: Source
        /// 0 for no limit.
        let prefetch: Int

        var lane: Int { Int(channel - BrokerChannel.first) }
    }

    struct Fetch {
        let id: UInt32
        let queue: String
        let lane: Int
    }

    private enum Frame {
        case acknowledge(Tag, multiple: Bool)
        case acknowledgeBeforeStart(Tag, record: String?)
        case deleteRecords([String])
        case reject(Tag, requeue: Bool)
        case ping(UInt16)
    }

    private let servers: MemoryServers
    /// Called when the worker breaks the broker's protocol.
    var onProblem: (String) -> Void = { _ in }
    /// Called when the worker sends a message's acknowledgement.
    var onAcknowledge: (MemoryQueues.Entry, _ tag: UInt64) -> Void = { _, _ in }
    var runHolder: RunHolder?
    private var unacknowledged: [Tag: MemoryQueues.Entry] = [:]
    private var sources: [Tag: (consumer: Int?, origin: BrokerDelivery.Origin)] = [:]
    private var lastTags: [UInt16: UInt64] = [:]
    private var frames: [Frame] = []
    /// In the order in which they began.
    private(set) var consumers: [Consumer] = []
    private var consumerCount = 0
    /// For the next consumer of each open channel.
    private var prefetches: [UInt16: Int] = [:]
    private var fetches: [Fetch] = []

    init(_ servers: MemoryServers) { self.servers = servers }

    var isIdle: Bool { unacknowledged.isEmpty && frames.isEmpty }

    func hasRoom(_ consumer: Consumer) -> Bool {
        consumer.prefetch == 0
            || unacknowledged.keys.count { sources[$0]?.consumer == consumer.number } < consumer.prefetch
    }

    func takeFetches() -> [Fetch] { exchange(&fetches, with: []) }

    /// Returns its delivery tag. A fetched message has no consumer.
    func deliver(
        _ entry: MemoryQueues.Entry,
        lane: Int,
        to consumer: Consumer?,
        origin: BrokerDelivery.Origin
    ) -> UInt64 {
        let channel = BrokerChannel.first + UInt16(lane)
        lastTags[channel, default: 0] += 1
        let tag = Tag(channel: channel, number: lastTags[channel, default: 0])
        unacknowledged[tag] = entry
        sources[tag] = (consumer?.number, origin)
        return tag.number
    }

    /// Returns the broker's replies; nil if the worker has sent nothing.
    func transmit() -> [BrokerEvent]? {
        guard !frames.isEmpty else { return nil }
        var events: [BrokerEvent] = []
        for frame in exchange(&frames, with: []) {
            switch frame {
            case .acknowledge(let tag, let multiple): for one in covered(by: tag, multiple) { _ = remove(one) }
            case .deleteRecords(let names):
                if let runHolder { servers.results { $0.runs.delete(names, of: runHolder) } }
            case .acknowledgeBeforeStart(let tag, let record):
                if let message = remove(tag)?.message, let record { write(record, of: message) }
                events.append(.mayStart(channel: tag.channel, tag: tag.number))
            case .reject(let tag, let requeue):
                if let entry = remove(tag), requeue { self.requeue(entry, tag) }
            case .ping(let channel): events.append(.pong(channel: channel))
            }
        }
        return events
    }

    private func write(_ record: String, of message: BrokerMessage) {
        guard let runHolder else { return }
        let stored = StoredMessage.encode(
            exchange: message.exchange,
            routingKey: message.routingKey,
            properties: message.properties[...],
            body: message.body[...],
            keys: nil
        )
        servers.results { [now = servers.now] in $0.runs.write(record, message: stored, of: runHolder, now: now) }
    }

    func close() {
        for channel in prefetches.keys.sorted() { closeChannel(channel) }
        frames = []
        fetches = []
    }

    private func requeue(_ entry: MemoryQueues.Entry, _ tag: Tag) {
        let isFromDelayQueue = sources[tag]?.origin == .delayQueue
        servers.broker { isFromDelayQueue ? $0.passOn(entry) : $0.requeue(entry) }
    }

    private func covered(by tag: Tag, _ multiple: Bool) -> [Tag] {
        [tag] + unacknowledged.keys.filter { multiple && $0.channel == tag.channel && $0.number < tag.number }
    }

    private func remove(_ tag: Tag) -> MemoryQueues.Entry? {
        let entry = unacknowledged.removeValue(forKey: tag)
        if entry == nil { onProblem("a message was answered twice") }
        return entry
    }

    // MARK: Answers

    func acknowledge(_ tag: UInt64, multiple: Bool, channel: UInt16) {
        let tag = Tag(channel: channel, number: tag)
        let rejected = frames.compactMap { if case .reject(let tag, _) = $0 { tag } else { nil } }
        for one in covered(by: tag, multiple) where !rejected.contains(one) {
            if let entry = unacknowledged[one] { onAcknowledge(entry, one.number) }
        }
        frames.append(.acknowledge(tag, multiple: multiple))
    }

    func acknowledgeBeforeStart(_ tag: UInt64, channel: UInt16, record: String?) {
        frames.append(.acknowledgeBeforeStart(Tag(channel: channel, number: tag), record: record))
    }

    func deleteRecords(_ names: [String]) { frames.append(.deleteRecords(names)) }

    func reject(_ tag: UInt64, requeue: Bool, channel: UInt16) {
        frames.append(.reject(Tag(channel: channel, number: tag), requeue: requeue))
    }

    func requeue(_ tag: UInt64, channel: UInt16) { reject(tag, requeue: true, channel: channel) }
    func ping(channel: UInt16) { frames.append(.ping(channel)) }
    func flushAcknowledgements() {}

    // MARK: Consumers

    func openChannel(_ channel: UInt16) {
        if prefetches.updateValue(0, forKey: channel) != nil { onProblem("a channel was opened twice") }
    }

    func closeChannel(_ channel: UInt16) {
        let held = unacknowledged.filter { $0.key.channel == channel }.sorted { $0.value.number < $1.value.number }
        for (tag, entry) in held {
            requeue(entry, tag)
            unacknowledged[tag] = nil
        }
        consumers.removeAll { $0.channel == channel }
        prefetches[channel] = nil
        lastTags[channel] = nil
    }

    func limitPrefetch(_ count: UInt16, channel: UInt16) {
        if prefetches.updateValue(Int(count), forKey: channel) == nil { onProblem("a closed channel was used") }
    }

    func consume(_ queue: String, consumerTag: String, channel: UInt16) {
        add(.queue, of: queue, tag: consumerTag, channel: channel)
    }

    func consumeDelayed(of queue: String, consumerTag: String, channel: UInt16) -> Bool {
        add(.delays, of: queue, tag: consumerTag, channel: channel)
        return true
    }

    private func add(_ source: Consumer.Source, of queue: String, tag: String, channel: UInt16) {
        if consumers.contains(where: { $0.tag == tag }) { onProblem("consumer \(tag) was started twice") }
        consumerCount += 1
        let consumer = Consumer(
            number: consumerCount,
            tag: tag,
            channel: channel,
            queue: queue,
            source: source,
            prefetch: prefetches[channel] ?? 0
        )
        consumers.append(consumer)
    }

    func cancelConsumer(_ consumerTag: String, channel: UInt16) {
        guard let index = consumers.firstIndex(where: { $0.tag == consumerTag }) else {
            return onProblem("consumer \(consumerTag) was cancelled twice")
        }
        consumers.remove(at: index)
    }

    func fetch(from queue: String, id: UInt32, channel: UInt16) {
        if prefetches[channel] == nil { onProblem("a closed channel was used") }
        fetches.append(Fetch(id: id, queue: queue, lane: Int(channel - BrokerChannel.first)))
    }

    func withQueues<Value>(_ body: (any QueueAccess) throws(BrokerError) -> Value) throws(BrokerError) -> Value {
        try body(MemoryQueueAccess(servers))
    }

    // MARK: Not simulated

    var url: BrokerURL { BrokerURL() }
    var server: String { "simulation" }
    var heartbeat: Int { 0 }
    var hasInput: Bool { false }
    func prepare(for worker: ConsumerSetup) {}
    func prepare(_ queue: QueueSettings) {}
    func sharePrefetch(_ count: UInt16, of queue: String, channel: UInt16) {}
    func declare(_ exchange: Exchange, channel: UInt16) {}
    func subscribe(_ subscription: Subscription, channel: UInt16) {}
    func listen(_ isListening: Bool, to key: String, in subscription: Subscription, channel: UInt16) {}
    func send(_ message: BrokerMessage, channel: UInt16) {}
    func sendConfirmed(_ message: BrokerMessage) -> UInt64 { 0 }
}
