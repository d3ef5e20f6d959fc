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

    private struct Round {
        let tag: String
        let number: UInt16
        var consumer: FetchConsumer
        /// The fetches for the next consumer.
        var later: [UInt32] = []
    }

    /// The numbers of the consumers. Lower ones belong to ordinary consumers and to those of delay gates.
    private static let numbers = UInt16(2)...UInt16.max
    /// How long a message that was counted may take to arrive, before the queue is counted again.
    private static let deliveryTime = Duration.milliseconds(100)

    private let amqp: AMQPConnection
    private var rounds: [Source: Round] = [:]
    private var sources: [UInt16: Source] = [:]
    private var nextCounts: [Source: MonotonicTime] = [:]
    /// Makes each tag unique, as quorum queues before RabbitMQ 3.13 need.
    private var serial = 0

    init(_ amqp: AMQPConnection) { self.amqp = amqp }

    var isEmpty: Bool { rounds.isEmpty }

    /// It changes the prefetch limit for later consumers of the channel.
    func fetch(from queue: String, id: UInt32, channel: UInt16) throws(BrokerError) {
        let source = Source(channel: channel, queue: queue)
        if rounds[source]?.later.append(id) == nil { try start([id], source) }
    }

    /// Forgets the fetches of a channel that was closed.
    func remove(_ channel: UInt16) {
        for source in rounds.keys where source.channel == channel { _ = end(source) }
    }

    /// Counts the queues whose messages are overdue. Returns when it wants to be called again.
    func turn(now: MonotonicTime) throws(BrokerError) -> MonotonicTime {
        guard !nextCounts.isEmpty else { return .distantFuture }
        for (source, time) in nextCounts where time <= now {
            nextCounts[source] = nil
            try amqp.requestStatus(of: source.queue, channel: source.channel)
        }
        return nextCounts.values.min() ?? .distantFuture
    }

    // MARK: Replies

    /// Sets the origin of a delivery that answers a fetch.
    func received(_ delivery: inout BrokerDelivery) throws(BrokerError) {
        guard let source = sources[delivery.consumer], source.channel == delivery.channel,
            let (fetch, step) = rounds[source]?.consumer.delivered()
        else { return }
        if let fetch { delivery.origin = .fetch(id: fetch) }
        try perform(step, source)
    }

    func received(_ status: AMQPQueueStatus, channel: UInt16) throws(BrokerError) {
        let source = Source(channel: channel, queue: status.name)
        if let step = rounds[source]?.consumer.counted(QueueStatus(status)) { try perform(step, source) }
    }

    /// The broker has cancelled a consumer, whose queue was deleted. False if it is not one of these.
    func wasCancelled(_ tag: String) throws(BrokerError) -> Bool {
        if let source = source(of: tag), let step = rounds[source]?.consumer.cancel() { try perform(step, source) }
        return Self.numbers.contains(NumberedConsumer.number(in: tag.utf8))
    }

    /// A consumer has had its last delivery. Returns the fetches that have found their queue empty.
    func hasEnded(_ tag: String) throws(BrokerError) -> [UInt32] {
        guard let source = source(of: tag), let round = end(source) else { return [] }
        let unanswered = Array(round.consumer.waiting)
        let isQueueEmpty = round.consumer.isQueueEmpty
        try start(isQueueEmpty ? round.later : unanswered + round.later, source)
        return isQueueEmpty ? unanswered : []
    }

    // MARK: Consumers

    private func start(_ fetches: [UInt32], _ source: Source) throws(BrokerError) {
        guard !fetches.isEmpty else { return }
        let number = takeNumber()
        let count = UInt16(clamping: fetches.count)
        let tag = NumberedConsumer.tag("fetch.\(serial)", number: number)
        let consumer = FetchConsumer(for: fetches.prefix(Int(count)))
        rounds[source] = Round(tag: tag, number: number, consumer: consumer, later: Array(fetches[Int(count)...]))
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

    private func perform(_ step: FetchConsumer.Step, _ source: Source) throws(BrokerError) {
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
        sources[NumberedConsumer.number(in: tag.utf8)].flatMap { rounds[$0]?.tag == tag ? $0 : nil }
    }
}
