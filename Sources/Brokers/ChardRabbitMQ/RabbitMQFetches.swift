import ChardAMQP
import ChardIO

/// Fetches single messages with short-lived consumers, on channels that also hold the messages of running tasks.
///
/// `basic.get` asks only the node that the channel last knew as a quorum queue's leader, and closes the whole
/// connection if that node is down (`dequeue` in `rabbit_fifo_client.erl`). `basic.consume` tries every member, and
/// waits for an election. A client cannot see a queue's type, so classic queues are treated alike.
///
/// A queue has one consumer at a time on each channel. The fetches that arrive meanwhile share the next one.
final class RabbitMQFetches {
    private struct Source: Hashable {
        let channel: UInt16
        let queue: String
    }

    /// One consumer of a source, from its start until the broker confirms its cancellation.
    private struct Round {
        let tag: String
        let number: UInt16
        var consumer: FetchConsumer
        /// The fetches for the next consumer.
        var nextFetches: [UInt32] = []
    }

    /// The numbers of the consumers. Lower ones belong to ordinary consumers and to those of delay gates.
    private static let numbers = UInt16(2)...UInt16.max
    /// How long a message that was counted may take to arrive, before the queue is counted again.
    private static let deliveryTime = Duration.milliseconds(100)

    private let amqp: AMQPConnection
    private var rounds: [Source: Round] = [:]
    /// The source of each running consumer, by its number.
    private var sources: [UInt16: Source] = [:]
    /// When each source is due to be counted again.
    private var nextCounts: [Source: MonotonicTime] = [:]
    /// Makes each tag unique, as quorum queues before RabbitMQ 3.13 need.
    private var serial = 0

    init(_ amqp: AMQPConnection) { self.amqp = amqp }

    var isEmpty: Bool { rounds.isEmpty }

    /// Requests one message. This changes the prefetch limit for later consumers of the channel.
    func fetch(from queue: String, id: UInt32, channel: UInt16) throws(BrokerError) {
        let source = Source(channel: channel, queue: queue)
        if rounds[source] == nil {
            try start([id], for: source)
        } else {
            rounds[source]?.nextFetches.append(id)
        }
    }

    /// Forgets the fetches of a channel that was closed.
    func remove(_ channel: UInt16) {
        for source in rounds.keys where source.channel == channel { _ = end(source) }
    }

    /// Counts the queues whose messages are overdue, and returns the time at which the next count is due.
    func turn(now: MonotonicTime) throws(BrokerError) -> MonotonicTime {
        guard !nextCounts.isEmpty else { return .distantFuture }
        for (source, time) in nextCounts where time <= now {
            nextCounts[source] = nil
            try amqp.requestStatus(of: source.queue, channel: source.channel)
        }
        return nextCounts.values.min() ?? .distantFuture
    }

    // MARK: Replies

    /// Sets the origin of a delivery that serves a fetch.
    func handleDelivery(_ delivery: inout BrokerDelivery) throws(BrokerError) {
        guard let source = sources[delivery.consumer], source.channel == delivery.channel,
            let (fetch, step) = rounds[source]?.consumer.delivered()
        else { return }
        if let fetch { delivery.origin = .fetch(id: fetch) }
        try perform(step, for: source)
    }

    func handleStatus(_ status: AMQPQueueStatus, channel: UInt16) throws(BrokerError) {
        let source = Source(channel: channel, queue: status.name)
        guard let step = rounds[source]?.consumer.counted(QueueStatus(status)) else { return }
        try perform(step, for: source)
    }

    /// Handles a consumer that the broker has cancelled because its queue was deleted.
    ///
    /// - Returns: False if the consumer was not started for a fetch.
    func handleCancellation(of tag: String) throws(BrokerError) -> Bool {
        if let source = source(of: tag), let step = rounds[source]?.consumer.cancel() { try perform(step, for: source) }
        return Self.numbers.contains(NumberedConsumer.number(in: tag.utf8))
    }

    /// Handles the end of a consumer, and starts the next one. Returns the fetches that found their queue empty.
    func handleEnd(of tag: String) throws(BrokerError) -> [UInt32] {
        guard let source = source(of: tag), let round = end(source) else { return [] }
        let unserved = Array(round.consumer.waiting)
        let isQueueEmpty = round.consumer.isQueueEmpty
        try start(isQueueEmpty ? round.nextFetches : unserved + round.nextFetches, for: source)
        return isQueueEmpty ? unserved : []
    }

    // MARK: Consumers

    /// Starts a consumer for the fetches, and counts the queue before and after. See ``FetchConsumer``.
    private func start(_ fetches: [UInt32], for source: Source) throws(BrokerError) {
        guard !fetches.isEmpty else { return }
        let number = takeNumber()
        let count = UInt16(clamping: fetches.count)
        let tag = NumberedConsumer.tag("fetch.\(serial)", number: number)
        let consumer = FetchConsumer(for: fetches.prefix(Int(count)))
        rounds[source] = Round(tag: tag, number: number, consumer: consumer, nextFetches: Array(fetches[Int(count)...]))
        sources[number] = source

        try amqp.requestStatus(of: source.queue, channel: source.channel)
        try amqp.withoutWaiting { () throws(BrokerError) in
            try amqp.limitPrefetch(count, channel: source.channel)
            try amqp.consume(source.queue, consumerTag: tag, channel: source.channel)
        }
        try amqp.requestStatus(of: source.queue, channel: source.channel)
    }

    private func takeNumber() -> UInt16 {
        while true {
            serial += 1
            let number = Self.numbers.lowerBound + UInt16(serial % Self.numbers.count)
            if sources[number] == nil { return number }
        }
    }

    private func perform(_ step: FetchConsumer.Step, for source: Source) throws(BrokerError) {
        switch step {
        case .wait: break
        case .countLater: nextCounts[source] = MonotonicTime.now.advanced(by: Self.deliveryTime)
        case .cancel:
            nextCounts[source] = nil
            if let tag = rounds[source]?.tag { try amqp.requestCancellation(of: tag, channel: source.channel) }
        }
    }

    private func end(_ source: Source) -> Round? {
        guard let round = rounds.removeValue(forKey: source) else { return nil }
        sources[round.number] = nil
        nextCounts[source] = nil
        return round
    }

    private func source(of tag: String) -> Source? {
        guard let source = sources[NumberedConsumer.number(in: tag.utf8)], rounds[source]?.tag == tag else {
            return nil
        }
        return source
    }
}
