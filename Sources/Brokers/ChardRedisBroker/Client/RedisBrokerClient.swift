import ChardIO
import Logging
import Synchronization

/// Passes requests to a ``RedisClientLoop`` on a thread of its own.
final class RedisBrokerClient: BrokerClient {
    /// The requests that the loop has not taken yet.
    final class Inbox: Sendable {
        /// Nil once the client has stopped.
        let requests = Mutex<[RedisClientLoop.Request]?>([])
    }

    private let inbox = Inbox()
    private let reactor: Reactor
    private let timeout: Duration
    private let readers = Atomic<Int>(0)

    init(_ broker: RedisBroker, name: String, logger: Logger) {
        timeout = broker.configuration.broker.publishTimeout
        reactor = Reactor(name: "redis-publisher") { [inbox] _ in
            [RedisClientLoop(RedisConnector(broker, name: name, logger: logger), inbox: inbox)]
        }
    }

    deinit { stop() }

    func begin(_ messages: [BrokerMessage], timeout: Duration) -> PublishConfirms {
        begin(messages.map { RedisPublisher.Item($0) }, timeout: timeout)
    }

    func publish(_ message: BrokerMessage, delay: Duration, isFine: Bool) async throws(BrokerError) {
        let confirms = begin([RedisPublisher.Item(message, delay: delay)], timeout: timeout)
        if let failure = await confirms.failures.first { throw failure.error }
    }

    func perform<Value: Sendable>(
        timeout: Duration,
        _ body: @escaping @Sendable (any QueueAccess) throws(BrokerError) -> Value
    ) async throws(BrokerError) -> Value {
        try await call(timeout: timeout) { (loop, publisher) throws(BrokerError) in
            try loop.withQueues(on: publisher, body)
        }
    }

    func reader() -> any QueueReader { Reader(client: self, id: readers.add(1, ordering: .relaxed).newValue) }

    func stop() {
        for request in inbox.requests.withLock({ $0.take() }) ?? [] { request.fail(RedisClientLoop.stopped) }
        reactor.stop()
    }

    private func begin(_ items: [RedisPublisher.Item], timeout: Duration) -> PublishConfirms {
        let confirms = PublishConfirms(count: items.count)
        let deadline = MonotonicTime.now.advanced(by: timeout)
        let requests = items.enumerated().map { index, item in
            RedisClientLoop.Request.publish(.init(item: item, index: index, confirms: confirms, deadline: deadline))
        }
        submit(requests)
        return confirms
    }

    /// Runs `body` on the client's thread, once it is connected.
    func call<Value: Sendable>(
        timeout: Duration,
        _ body: @escaping @Sendable (RedisClientLoop, RedisPublisher) throws(BrokerError) -> Value
    ) async throws(BrokerError) -> Value {
        let result = await withCheckedContinuation { (done: CheckedContinuation<Result<Value, BrokerError>, Never>) in
            let call = RedisClientLoop.Call(deadline: .now.advanced(by: timeout)) {
                (loop, publisher) throws(BrokerError) in
                done.resume(returning: .success(try body(loop, publisher)))
            } fail: {
                done.resume(returning: .failure($0))
            }
            submit([.call(call)])
        }
        return try result.get()
    }

    private func submit(_ requests: [RedisClientLoop.Request]) {
        let isAccepted = inbox.requests.withLock { pending in
            pending?.append(contentsOf: requests)
            return pending != nil
        }
        if isAccepted {
            reactor.waker.wake()
        } else {
            for request in requests { request.fail(RedisClientLoop.stopped) }
        }
    }

    /// Takes messages under one lease across several calls.
    private struct Reader: QueueReader {
        let client: RedisBrokerClient
        let id: Int

        func perform<Value: Sendable>(
            timeout: Duration,
            _ body: @escaping @Sendable (any QueueAccess) throws(BrokerError) -> Value
        ) async throws(BrokerError) -> Value {
            try await client.call(timeout: timeout) { [id] (loop, publisher) throws(BrokerError) in
                try body(try loop.openReader(id, on: publisher))
            }
        }

        func close() async throws(BrokerError) {
            try await client.call(timeout: .seconds(20)) { [id] (loop, _) throws(BrokerError) in
                try loop.closeReader(id)
            }
        }
    }
}
