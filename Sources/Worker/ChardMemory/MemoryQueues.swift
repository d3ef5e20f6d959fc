import ChardClient
import ChardIO

/// The memory broker's messages: those in queues, and those that wait for their delay.
package struct MemoryQueues: Sendable {
    /// One message in one queue.
    package struct Entry: Sendable {
        package let message: BrokerMessage
        /// The decoded task. It is nil for other messages, and if the broker has no decoder.
        package let task: TaskMessage?
        /// How long the message was to wait, by its delay or its ETA.
        package let delay: Duration
        /// When that wait ends, in microseconds since 1970.
        package let due: Int64
        /// The message's position in the order of all messages. A requeued message keeps it.
        package fileprivate(set) var number: Int
        package fileprivate(set) var isRedelivered = false
        /// Whether the message has come from a delay, and has not been delivered since.
        package fileprivate(set) var isDue = false
        package let queue: String
    }

    package typealias Decoder = @Sendable (BrokerMessage) throws(BrokerError) -> TaskMessage

    /// The messages that are ready in all queues, oldest first.
    package private(set) var ready: [Entry] = []
    /// The messages that wait for their delay, in the order in which they were published.
    package private(set) var delayed: [Entry] = []
    package var routing = MemoryRouting()
    /// The highest number that an entry has been given.
    private var lastNumber = 0
    private var decode: Decoder?

    package init() {}

    package init(decode: @escaping Decoder) { self.decode = decode }

    /// Adds a copy of the message to each queue that it is routed to.
    mutating func publish(_ message: BrokerMessage, delay: Duration = .zero, now: Int64) throws(BrokerError) {
        let targets = try routing.targets(of: message)
        // Only tasks are mandatory.
        let task = message.mandatory ? try decode?(message) : nil

        // The broker holds back only delayed messages. One with an ETA is ready at once, and its worker waits.
        let isDelayed = delay > .zero
        let untilETA = task?.eta.map { max(0, $0.microsecondsSince1970 - now) } ?? 0
        let waitMicroseconds = isDelayed ? delay.nanoseconds / 1000 : untilETA

        for queue in targets {
            if !isDelayed, let limit = routing.limits[queue], ready.count(where: { $0.queue == queue }) >= limit {
                throw .rejected(by: queue)
            }

            lastNumber += 1
            let entry = Entry(
                message: message,
                task: task,
                delay: isDelayed ? delay : .microseconds(waitMicroseconds),
                due: now + waitMicroseconds,
                number: lastNumber,
                queue: queue
            )
            if isDelayed {
                delayed.append(entry)
            } else {
                ready.append(entry)
            }
        }
    }

    /// When the next delay ends, in microseconds since 1970.
    package var nextDue: Int64? { delayed.map(\.due).min() }

    /// Moves the messages whose delay is over to the end of their queues.
    package mutating func advance(to now: Int64) {
        let dueEntries = delayed.filter { $0.due <= now }.sorted { ($0.due, $0.number) < ($1.due, $1.number) }
        for var entry in dueEntries {
            lastNumber += 1
            entry.number = lastNumber
            entry.isDue = true
            ready.append(entry)
        }
        delayed.removeAll { $0.due <= now }
    }

    /// Removes and returns a queue's first message.
    package mutating func take(from queue: String) -> Entry? {
        guard let index = ready.firstIndex(where: { $0.queue == queue }) else { return nil }
        return ready.remove(at: index)
    }

    /// Removes and returns a queue's first message that has come from a delay.
    package mutating func takeDue(from queue: String) -> Entry? {
        guard let index = ready.firstIndex(where: { $0.queue == queue && $0.isDue }) else { return nil }
        return ready.remove(at: index)
    }

    /// Puts a message at the end of its queue without marking it as redelivered, as a delay gate of RabbitMQ does.
    package mutating func passOn(_ entry: Entry) {
        var entry = entry
        lastNumber += 1
        entry.number = lastNumber
        entry.isDue = false
        ready.append(entry)
    }

    /// Deletes a queue's delayed messages, and returns their number.
    mutating func purgeDelayed(_ queue: String) -> Int {
        defer { delayed.removeAll { $0.queue == queue } }
        return delayed.count { $0.queue == queue }
    }

    package mutating func remove(_ entry: Entry) {
        ready.removeAll { $0.number == entry.number }
        delayed.removeAll { $0.number == entry.number }
    }

    /// Puts a message back at its former position, and marks it as redelivered.
    package mutating func requeue(_ entry: Entry) {
        var entry = entry
        entry.isRedelivered = true
        entry.isDue = false
        ready.insert(entry, at: ready.firstIndex { $0.number > entry.number } ?? ready.endIndex)
    }

    /// Deletes a queue with its ready messages and its bindings.
    mutating func delete(_ queue: String) {
        _ = purge(queue)
        routing.queues[queue] = nil
        routing.bindings = routing.bindings.filter { $0.queue != queue }
    }

    /// Deletes a queue's ready messages, and returns them.
    package mutating func purge(_ queue: String) -> [Entry] {
        defer { ready.removeAll { $0.queue == queue } }
        return ready.filter { $0.queue == queue }
    }
}
