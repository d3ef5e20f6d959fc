import ChardIO
package import Logging
import Synchronization

/// Publishes messages and makes other calls to the broker, from any task, over a connection of its own.
///
/// A publish returns only after the broker's confirm, or throws. Many may be in flight; they go out in the order in
/// which they were asked for. What was not confirmed when a connection broke is sent again over the next one until its
/// deadline, so a message may arrive twice, and is never lost without an error.
package final class AMQPPublisher: Sendable {
    private let shared: SharedInbox
    private let reactor: Reactor
    /// Nil in the spare publisher itself.
    private let spare: Spare?

    /// A second connection for calls, which is opened when the first call needs it.
    ///
    /// During an alarm, the broker stops reading a connection at its first message, and only then says so. A call must
    /// therefore never follow an unconfirmed message, or it could hang until the alarm ends.
    private final class Spare: Sendable {
        private let make: @Sendable () -> AMQPPublisher
        private let state = Mutex<(publisher: AMQPPublisher?, isStopped: Bool)>((nil, false))

        init(_ make: @escaping @Sendable () -> AMQPPublisher) { self.make = make }

        func submit(_ call: AMQPPublisherLoop.Call) {
            let publisher = state.withLock { state in
                if state.publisher == nil, !state.isStopped { state.publisher = make() }
                return state.publisher
            }
            guard let publisher else { return call.fail(AMQPPublisherLoop.stopped) }
            publisher.submit([.perform(call)])
        }

        func stop() {
            let publisher = state.withLock { state in
                state.isStopped = true
                return state.publisher
            }
            publisher?.stop()
        }
    }

    /// Lets the thread and the handle share the inbox without holding each other.
    final class SharedInbox: Sendable {
        let requests = Mutex<[AMQPPublisherLoop.Request]>([])
        let isStopped = Atomic<Bool>(false)
        let blocking = Mutex<(isBlocked: Bool, handler: (@Sendable (Bool) -> Void)?)>((false, nil))

        func setBlocked(_ isBlocked: Bool) {
            blocking.withLock { blocking in
                blocking.isBlocked = isBlocked
                blocking.handler?(isBlocked)
            }
        }
    }

    /// Starts the thread; it connects when the first call comes.
    ///
    /// - Parameter marked: What becomes of a message's properties when it is sent again without an answer to the first,
    ///   which may have arrived; unchanged by default.
    package convenience init(
        urls: [BrokerURL],
        options: AMQPOptions,
        logger: Logger,
        marked: @escaping @Sendable (_ properties: [UInt8]) -> [UInt8] = { $0 }
    ) {
        let spare = Spare {
            var spareOptions = options
            spareOptions.connectionName += " (queue operations)"
            return AMQPPublisher(urls: urls, options: spareOptions, logger: logger, marked: marked, spare: nil)
        }
        self.init(urls: urls, options: options, logger: logger, marked: marked, spare: spare)
    }

    private init(
        urls: [BrokerURL],
        options: AMQPOptions,
        logger: Logger,
        marked: @escaping @Sendable (_ properties: [UInt8]) -> [UInt8],
        spare: Spare?
    ) {
        let shared = SharedInbox()
        self.shared = shared
        self.spare = spare
        reactor = Reactor(name: "amqp-publisher") { _ in
            let session = AMQPSession(urls: urls, options: options, logger: logger)
            return [AMQPPublisherLoop(session, inbox: shared, marked: marked, logger: logger) { spare?.submit($0) }]
        }
    }

    deinit { stop() }

    /// Sets the handler that learns whether the broker has blocked the connection. It is also called at once.
    package func onBlocking(_ handler: @escaping @Sendable (_ isBlocked: Bool) -> Void) {
        shared.blocking.withLock { blocking in
            blocking.handler = handler
            handler(blocking.isBlocked)
        }
    }

    /// Publishes one message.
    ///
    /// - Parameter timeout: How long to wait for the confirm; also while there is no connection or the broker is
    ///   blocked.
    /// - Throws: `AMQPError` with code `unroutable`, `nacked`, `blocked`, `timedOut`, `channelClosed` (e.g. no such
    ///   exchange), `accessRefused` or `invalid`.
    package func publish(_ message: BrokerMessage, timeout: Duration = .seconds(10)) async throws(AMQPError) {
        try await publish([message], timeout: timeout)
    }

    /// Publishes several messages in one go and waits for all their confirms; throws the first error.
    package func publish(_ messages: [BrokerMessage], timeout: Duration = .seconds(10)) async throws(AMQPError) {
        if let failure = await failures(of: messages, timeout: timeout).first { throw failure.error }
    }

    /// The same, but tells which of them were not taken and why, the first to fail first; none when all are confirmed.
    package func failures(
        of messages: [BrokerMessage],
        timeout: Duration = .seconds(10)
    ) async -> [(index: Int, error: AMQPError)] {
        guard !messages.isEmpty else { return [] }
        return await begin(messages, timeout: timeout).failures
    }

    /// The same without waiting: what is begun first goes out first, whoever waits for it.
    package func begin(_ messages: [BrokerMessage], timeout: Duration = .seconds(10)) -> PublishConfirms {
        let confirms = PublishConfirms(count: messages.count)
        let deadline = MonotonicTime.now.advanced(by: timeout)
        submit(
            messages.enumerated().map { index, message in
                .publish(
                    AMQPPublisherLoop.Publish(message: message, deadline: deadline) { confirms.note($0, of: index) }
                )
            }
        )
        return confirms
    }

    /// Runs `body` on the connection's thread with an open channel, e.g. to declare a queue.
    ///
    /// `body` may wait for the broker's answers, and for nothing else. The channel is closed afterwards.
    ///
    /// - Parameter onAnyConnection: Whether the call uses a second connection while messages are unconfirmed or blocked.
    package func perform<Value: Sendable>(
        timeout: Duration = .seconds(20),
        onAnyConnection: Bool = false,
        _ body: @escaping @Sendable (AMQPConnection, _ channel: UInt16) throws(AMQPError) -> Value
    ) async throws(AMQPError) -> Value {
        let deadline = MonotonicTime.now.advanced(by: timeout)
        let result = await withCheckedContinuation {
            (continuation: CheckedContinuation<Result<Value, AMQPError>, Never>) in
            submit([
                .perform(
                    AMQPPublisherLoop.Call(deadline: deadline, mayUseSpare: onAnyConnection) {
                        (connection, channel) throws(AMQPError) -> @Sendable () -> Void in
                        do throws(AMQPError) {
                            let value = try body(connection, channel)
                            return { continuation.resume(returning: .success(value)) }
                        } catch {
                            guard !error.endsConnection else { throw error }
                            return { continuation.resume(returning: .failure(error)) }
                        }
                    } fail: { error in
                        continuation.resume(returning: .failure(error))
                    }
                )
            ])
        }
        return try result.get()
    }

    /// Closes the connection; calls that are under way throw.
    package func stop() {
        shared.isStopped.store(true, ordering: .releasing)
        reactor.stop()
        spare?.stop()
    }

    private func submit(_ requests: [AMQPPublisherLoop.Request]) {
        let isStopped = shared.requests.withLock { queue in
            if shared.isStopped.load(ordering: .acquiring) { return true }
            queue.append(contentsOf: requests)
            return false
        }
        if isStopped {
            for request in requests { request.fail(AMQPPublisherLoop.stopped) }
        } else {
            reactor.waker.wake()
        }
    }
}
