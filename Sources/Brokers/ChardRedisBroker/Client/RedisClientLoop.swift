import ChardIO
import ChardRedis
import DequeModule
import Synchronization

/// Carries out a client's requests in order. All messages that have piled up go out in one pipeline.
final class RedisClientLoop: ReactorSource {
    /// One message of a batch. `index` is its position in `confirms`.
    struct Publish: Sendable {
        var item: RedisPublisher.Item
        let index: Int
        let confirms: PublishConfirms
        let deadline: MonotonicTime

        /// Whether a full server refuses it. Delays, broadcasts and the messages of tasks succeed there.
        var needsRoom: Bool { item.delay <= .zero && item.message.mandatory && item.message.cause == .sender }
    }

    /// An operation that needs the connection to itself.
    struct Call: Sendable {
        let deadline: MonotonicTime
        /// Reports a result itself. The loop passes an error to `fail`.
        let run: @Sendable (RedisClientLoop, RedisPublisher) throws(BrokerError) -> Void
        let fail: @Sendable (BrokerError) -> Void
    }

    enum Request: Sendable {
        case publish(Publish)
        case call(Call)

        var deadline: MonotonicTime {
            switch self {
            case .publish(let publish): publish.deadline
            case .call(let call): call.deadline
            }
        }

        func fail(_ error: BrokerError) {
            switch self {
            case .publish(let publish): publish.confirms.note(error, of: publish.index)
            case .call(let call): call.fail(error)
            }
        }
    }

    /// The `QueueReader` that holds messages on this connection. There is at most one.
    private struct Reader {
        let id: Int
        /// Nil after the connection was lost, and with it the reader's messages.
        var queues: RedisQueues?
    }

    static let stopped = BrokerError(kind: .invalid, attempt: "talking to the broker", reason: "the client has stopped")
        .affectingAllMessages
    /// The delay before blocked messages are sent again, and the longest time between turns while requests wait.
    private static let retryDelay = Duration.milliseconds(100)
    /// The slowest link on which a batch can still be sent.
    private static let minBytesPerSecond = 10_000
    private static let maxBatchCount = 4000
    private static let maxBatchBytes = 16 << 20
    /// How many blocked messages are sent at once, to see whether the server has room again.
    private static let maxRetryCount = 100

    private var connector: RedisConnector
    private let inbox: RedisBrokerClient.Inbox
    private var publisher: RedisPublisher?
    private var waiting: Deque<Request> = []
    /// Messages that a full server has refused, and those behind them. Calls do not wait for them.
    private var blocked: Deque<Publish> = []
    private var retryAt = MonotonicTime(nanoseconds: 0)
    private var nextDeadlineCheck = MonotonicTime(nanoseconds: 0)
    private var lastError: BrokerError?
    /// Whether the last attempt to send has lost the connection.
    private var hasFailed = false
    private var reader: Reader?
    private var nextRenewal = MonotonicTime.distantFuture

    init(_ connector: RedisConnector, inbox: RedisBrokerClient.Inbox) {
        self.connector = connector
        self.inbox = inbox
    }

    /// An idle connection becomes readable when the server closes it.
    var interest: ReactorInterest? {
        publisher.map { ReactorInterest(descriptor: $0.link.stream.descriptor, events: .read) }
    }

    func turn(now: MonotonicTime, ready: ReactorEvents) -> MonotonicTime {
        waiting += takeNewRequests()
        if ready.contains(.read), let link = publisher?.link {
            // Servers close idle connections, which is not worth a warning.
            if (try? link.stream.receive()) == nil || link.stream.hasReply { disconnect() }
        }

        if publisher == nil, hasWork, now >= connector.nextAttempt { connect() }
        if let publisher {
            do throws(BrokerError) {
                try work(publisher, now: now)
            } catch {
                lastError = error
                connector.lost(error)
                disconnect()
            }
        }

        guard hasWork else { return nextRenewal }
        if now >= nextDeadlineCheck { dropOverdue(.now) }
        if publisher == nil { return min(.now.advanced(by: Self.retryDelay), connector.nextAttempt) }
        if waiting.isEmpty { return min(.now.advanced(by: Self.retryDelay), retryAt) }
        return now
    }

    func shutDown() {
        try? reader?.queues?.release()
        for request in waiting + blocked.map(Request.publish) { request.fail(Self.stopped) }
        waiting = []
        blocked = []
        reader = nil
        publisher = nil
    }

    // MARK: Calls

    func withQueues<Value>(
        on publisher: RedisPublisher,
        _ body: (any QueueAccess) throws(BrokerError) -> Value
    ) throws(BrokerError) -> Value {
        let queues = RedisQueues(publisher)
        defer { if let lease = queues.lease { connector.abandon(lease) } }
        let result = Result { () throws(BrokerError) in try body(queues) }
        if case .failure(let error) = result, error.endsConnection { throw error }
        try queues.release()
        return try result.get()
    }

    /// Returns the reader with this ID. A new one replaces the current reader, whose messages are requeued.
    func openReader(_ id: Int, on publisher: RedisPublisher) throws(BrokerError) -> RedisQueues {
        if reader?.id != id {
            try reader?.queues?.release()
            reader = Reader(id: id, queues: RedisQueues(publisher))
            nextRenewal = .now.advanced(by: connector.broker.renewal)
        }
        guard let queues = reader?.queues else {
            throw BrokerError(kind: .unavailable, attempt: "reading a queue", reason: "the connection was lost")
        }
        return queues
    }

    func closeReader(_ id: Int) throws(BrokerError) {
        guard reader?.id == id else { return }
        try reader?.queues?.release()
        reader = nil
        nextRenewal = .distantFuture
    }

    // MARK: Working

    private var hasWork: Bool { !waiting.isEmpty || !blocked.isEmpty }

    /// Empties the inbox. That of a stopped client is nil, and must stay so.
    private func takeNewRequests() -> [Request] {
        inbox.requests.withLock { requests in
            guard requests != nil else { return [] }
            return exchange(&requests, with: []) ?? []
        }
    }

    private func connect() {
        do throws(BrokerError) {
            publisher = RedisPublisher(try connector.connect())
            lastError = nil
            connector.succeeded()
        } catch {
            lastError = error
            connector.failed(error)
            guard error.kind == .loginRefused || error.kind == .invalid else { return }
            for request in exchange(&waiting, with: []) { request.fail(error) }
        }
    }

    private func disconnect() {
        if let lease = reader?.queues?.lease { connector.abandon(lease) }
        reader?.queues = nil
        publisher = nil
        nextRenewal = .distantFuture
    }

    /// Does one step, so that new requests and a stop are noticed.
    private func work(_ publisher: RedisPublisher, now: MonotonicTime) throws(BrokerError) {
        if now >= nextRenewal {
            nextRenewal = now.advanced(by: connector.broker.renewal)
            try reader?.queues?.renew()
        }

        try runNextCall(with: publisher)

        let isBlocked = !blocked.isEmpty
        let batch = takeBatch(isBlocked: isBlocked)
        if !batch.isEmpty { blocked += try send(batch, with: publisher) }
        if isBlocked, now >= retryAt { try retryBlocked(with: publisher) }
    }

    /// Runs the first request, if it is a call. Throws only if the connection has ended.
    private func runNextCall(with publisher: RedisPublisher) throws(BrokerError) {
        guard case .call(let call)? = waiting.first else { return }
        waiting.removeFirst()
        do throws(BrokerError) {
            try call.run(self, publisher)
        } catch {
            call.fail(error)
            if error.endsConnection { throw error }
        }
    }

    /// Takes the messages before the next call.
    ///
    /// - Parameter isBlocked: Whether the server is full. Messages that need room then join `blocked`, to keep their order.
    private func takeBatch(isBlocked: Bool) -> [Publish] {
        var batch: [Publish] = []
        var bytes = 0
        while case .publish(let next)? = waiting.first, batch.count < Self.maxBatchCount, bytes < Self.maxBatchBytes {
            waiting.removeFirst()
            if isBlocked, next.needsRoom {
                blocked.append(next)
            } else {
                batch.append(next)
                bytes += next.item.message.body.count
            }
        }
        return batch
    }

    private func retryBlocked(with publisher: RedisPublisher) throws(BrokerError) {
        let batch = Array(blocked.prefix(Self.maxRetryCount))
        blocked.removeFirst(batch.count)
        blocked.prepend(contentsOf: try send(batch, with: publisher))
    }

    /// Returns the messages that a full server has refused.
    private func send(_ batch: [Publish], with publisher: RedisPublisher) throws(BrokerError) -> [Publish] {
        let failures: [Int: BrokerError]
        let stream = publisher.link.stream
        let timeout = stream.timeout
        defer { stream.timeout = timeout }
        // The server has just accepted this connection, so the last attempt may have failed for a slow link.
        if exchange(&hasFailed, with: false) {
            let bytes = batch.reduce(0) { $0 + $1.item.message.body.count }
            stream.timeout += .seconds(bytes / Self.minBytesPerSecond)
        }
        do throws(BrokerError) {
            failures = try publisher.publish(batch.map(\.item), isForced: false)
        } catch {
            hasFailed = true
            let repeats = batch.map { publish in
                var publish = publish
                publish.item.markAsRepeat()
                return Request.publish(publish)
            }
            waiting.prepend(contentsOf: repeats)
            throw error
        }

        var refused: [Publish] = []
        for (index, publish) in batch.enumerated() {
            if let error = failures[index], error.kind == .blocked {
                refused.append(publish)
                lastError = error
                retryAt = .now.advanced(by: Self.retryDelay)
            } else {
                publish.confirms.note(failures[index], of: publish.index)
            }
        }
        return refused
    }

    private func dropOverdue(_ now: MonotonicTime) {
        let error = lastError ?? BrokerError(kind: .timedOut, attempt: "publishing", reason: "Redis is too slow")
        func failIfOverdue(_ request: Request) -> Bool {
            guard request.deadline <= now else { return false }
            request.fail(error)
            return true
        }
        waiting.removeAll(where: failIfOverdue)
        blocked.removeAll { failIfOverdue(.publish($0)) }
        nextDeadlineCheck = now.advanced(by: Self.retryDelay / 2)
    }
}
