import ChardMemory

@testable import ChardEngine

/// The broker's side of a worker's connection. What the worker sends takes effect with the next `transmit`, and is lost if
/// the connection ends before that.
final class SimulatedConnection: ConfirmingConnection {
    private struct Tag: Hashable {
        let channel: UInt16
        let number: UInt64
    }

    /// What a delivery counts against.
    struct Window: Hashable {
        let queue: String
        let consumer: Int
        var origin = BrokerDelivery.Origin.queue
    }

    private enum Frame {
        case acknowledge(Tag, multiple: Bool)
        case acknowledgeBeforeStart(Tag)
        case reject(Tag, requeue: Bool)
        case ping(UInt16)
    }

    private let world: World
    /// Called when the worker sends a message's acknowledgement.
    var onAcknowledge: (MemoryQueues.Entry) -> Void = { _ in }
    private var unacknowledged: [Tag: MemoryQueues.Entry] = [:]
    private var windows: [Tag: Window] = [:]
    private var lastTags: [UInt16: UInt64] = [:]
    private var frames: [Frame] = []

    init(_ world: World) { self.world = world }

    var isIdle: Bool { unacknowledged.isEmpty && frames.isEmpty }

    func count(in window: Window) -> Int { unacknowledged.keys.count { windows[$0] == window } }

    /// Returns its delivery tag.
    func deliver(_ entry: MemoryQueues.Entry, on channel: UInt16, in window: Window) -> UInt64 {
        lastTags[channel, default: 0] += 1
        let tag = Tag(channel: channel, number: lastTags[channel, default: 0])
        (unacknowledged[tag], windows[tag]) = (entry, window)
        return tag.number
    }

    /// Returns the broker's replies; nil if the worker has sent nothing.
    func transmit() -> [BrokerEvent]? {
        guard !frames.isEmpty else { return nil }
        var events: [BrokerEvent] = []
        for frame in exchange(&frames, with: []) {
            switch frame {
            case .acknowledge(let tag, let multiple): for one in covered(by: tag, multiple) { _ = remove(one) }
            case .acknowledgeBeforeStart(let tag):
                _ = remove(tag)
                events.append(.mayStart(channel: tag.channel, tag: tag.number))
            case .reject(let tag, let requeue):
                if let entry = remove(tag), requeue { self.requeue(entry, tag) }
            case .ping(let channel): events.append(.pong(channel: channel))
            }
        }
        return events
    }

    func close() {
        for (tag, entry) in unacknowledged.sorted(by: { $0.value.number < $1.value.number }) { requeue(entry, tag) }
        (unacknowledged, windows, lastTags, frames) = ([:], [:], [:], [])
    }

    private func requeue(_ entry: MemoryQueues.Entry, _ tag: Tag) {
        let isFromDelayQueue = windows[tag]?.origin == .delayQueue
        world.servers.broker { isFromDelayQueue ? $0.passOn(entry) : $0.requeue(entry) }
    }

    private func covered(by tag: Tag, _ multiple: Bool) -> [Tag] {
        [tag] + unacknowledged.keys.filter { multiple && $0.channel == tag.channel && $0.number < tag.number }
    }

    private func remove(_ tag: Tag) -> MemoryQueues.Entry? {
        let entry = unacknowledged.removeValue(forKey: tag)
        if entry == nil { world.ledger.update { $0.problems.append("a message was answered twice") } }
        return entry
    }

    // MARK: The worker's side

    func acknowledge(_ tag: UInt64, multiple: Bool, channel: UInt16) {
        let tag = Tag(channel: channel, number: tag)
        let rejected = frames.compactMap { if case .reject(let tag, _) = $0 { tag } else { nil } }
        for one in covered(by: tag, multiple) where !rejected.contains(one) { unacknowledged[one].map(onAcknowledge) }
        frames.append(.acknowledge(tag, multiple: multiple))
    }

    func acknowledgeBeforeStart(_ tag: UInt64, channel: UInt16) {
        frames.append(.acknowledgeBeforeStart(Tag(channel: channel, number: tag)))
    }

    func reject(_ tag: UInt64, requeue: Bool, channel: UInt16) {
        frames.append(.reject(Tag(channel: channel, number: tag), requeue: requeue))
    }

    func requeue(_ tag: UInt64, channel: UInt16) { reject(tag, requeue: true, channel: channel) }
    func ping(channel: UInt16) { frames.append(.ping(channel)) }
    func flushAcknowledgements() {}
    func prepare(for worker: ConsumerSetup) {}
    func prepare(_ queue: QueueSettings) {}
    func limitPrefetch(_ count: UInt16, channel: UInt16) {}
    func consume(_ queue: String, consumerTag: String, channel: UInt16) {}
    func sharePrefetch(_ count: UInt16, of queue: String, channel: UInt16) {}
    func consumeDelayed(of queue: String, consumerTag: String, channel: UInt16) -> Bool { false }
    func fetch(from queue: String, id: UInt32, channel: UInt16) {}
    func cancelConsumer(_ consumerTag: String, channel: UInt16) {}
}
