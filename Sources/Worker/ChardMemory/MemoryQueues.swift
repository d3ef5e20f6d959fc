import ChardClient
import ChardIO

/// The memory broker's messages: those in queues, and those that wait for their delay.
package struct MemoryQueues: Sendable {
    package struct Entry: Sendable {
        package let message: BrokerMessage
        /// Nil unless the broker has a decoder.
        package let task: TaskMessage?
        /// How long it was to wait, by its delay or its ETA.
        package let delay: Duration
        /// When that wait ends, in microseconds since 1970.
        package let due: Int64
        /// Its place in its queue, which it keeps when it is requeued.
        package fileprivate(set) var number: Int
        package fileprivate(set) var isRedelivered = false
        /// Whether it has come from a delay, and has not been delivered since.
        package fileprivate(set) var isDue = false
        package let queue: String
    }

    package typealias Decoder = @Sendable (BrokerMessage) throws(BrokerError) -> TaskMessage

    /// The messages that are ready in all queues, oldest first.
    package private(set) var ready: [Entry] = []
    package private(set) var delayed: [Entry] = []
    package var routing = MemoryRouting()
    private var published = 0
    private var decode: Decoder?

    package init() {}

    package init(decode: @escaping Decoder) { self.decode = decode }

    mutating func publish(_ message: BrokerMessage, delay: Duration = .zero, now: Int64) throws(BrokerError) {
        let targets = try routing.targets(of: message)
        // Only tasks are mandatory.
        let task = message.mandatory ? try decode?(message) : nil
        let untilETA = task?.eta.map { max(0, $0.microsecondsSince1970 - now) } ?? 0
        let wait = delay > .zero ? delay.nanoseconds / 1000 : untilETA
        for queue in targets {
            if let limit = routing.limits[queue], delay <= .zero, ready.count(where: { $0.queue == queue }) >= limit {
                throw .rejected(by: queue)
            }
            published += 1
            let shown = delay > .zero ? delay : .microseconds(wait)
            let entry = Entry(
                message: message,
                task: task,
                delay: shown,
                due: now + wait,
                number: published,
                queue: queue
            )
            if delay > .zero { delayed.append(entry) } else { ready.append(entry) }
        }
    }

    package var nextDue: Int64? { delayed.map(\.due).min() }

    /// Moves the messages whose delay is over to the end of their queues.
    package mutating func advance(to now: Int64) {
        for var entry in delayed.filter({ $0.due <= now }).sorted(by: { ($0.due, $0.number) < ($1.due, $1.number) }) {
            published += 1
            entry.number = published
            entry.isDue = true
            ready.append(entry)
        }
        delayed.removeAll { $0.due <= now }
    }

    package mutating func take(from queue: String) -> Entry? {
        ready.firstIndex { $0.queue == queue }.map { ready.remove(at: $0) }
    }

    /// The first message that has come from a delay.
    package mutating func takeDue(from queue: String) -> Entry? {
        ready.firstIndex { $0.queue == queue && $0.isDue }.map { ready.remove(at: $0) }
    }

    /// As a delay gate of RabbitMQ does: the message goes to the end of its queue, and is not marked.
    package mutating func passOn(_ entry: Entry) {
        var entry = entry
        published += 1
        entry.number = published
        entry.isDue = false
        ready.append(entry)
    }

    mutating func purgeDelayed(_ queue: String) -> Int {
        defer { delayed.removeAll { $0.queue == queue } }
        return delayed.count { $0.queue == queue }
    }

    package mutating func remove(_ entry: Entry) {
        ready.removeAll { $0.number == entry.number }
        delayed.removeAll { $0.number == entry.number }
    }

    package mutating func requeue(_ entry: Entry) {
        var entry = entry
        entry.isRedelivered = true
        entry.isDue = false
        ready.insert(entry, at: ready.firstIndex { $0.number > entry.number } ?? ready.endIndex)
    }

    mutating func delete(_ queue: String) {
        _ = purge(queue)
        routing.queues[queue] = nil
        routing.bindings = routing.bindings.filter { $0.queue != queue }
    }

    /// Returns the deleted messages.
    package mutating func purge(_ queue: String) -> [Entry] {
        defer { ready.removeAll { $0.queue == queue } }
        return ready.filter { $0.queue == queue }
    }
}
