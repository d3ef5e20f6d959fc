import ChardIO
import Logging
import Synchronization

@testable import ChardEngine
@testable import ChardMemory

/// RabbitMQ's memory alarm, as one worker's publisher meets it. The first messages are sent but not read, and only then
/// is the connection reported as blocked. Those messages arrive when the alarm ends.
final class SimulatedAlarm: Sendable {
    private struct State {
        var isRaised = false
        var isBlocked = false
        var handler: (@Sendable (Bool) -> Void)?
        var unread: [@Sendable () async -> Void] = []
    }

    private let state = Mutex(State())

    func raise() { state.withLock { $0.isRaised = true } }

    func end() async {
        let (unread, handler) = state.withLock { state in
            state.isRaised = false
            state.isBlocked = false
            return (exchange(&state.unread, with: []), state.handler)
        }
        for deliver in unread { await deliver() }
        handler?(false)
    }

    /// The worker's broker, behind this alarm.
    struct BlockingBroker: Broker, BrokerClient {
        let base: MemoryBroker
        let alarm: SimulatedAlarm

        var capabilities: BrokerCapabilities { base.capabilities }
        func client(name: String, logger: Logger) -> any BrokerClient { self }
        func wait(for delay: Duration) -> Duration { base.wait(for: delay) }
        func reader() -> any QueueReader { base.reader() }
        func stop() {}

        func session(name: String, logger: Logger, waker: Waker) -> any BrokerSession {
            base.session(name: name, logger: logger, waker: waker)
        }

        func perform<Value: Sendable>(
            timeout: Duration,
            _ body: @escaping @Sendable (any QueueAccess) throws(BrokerError) -> Value
        ) async throws(BrokerError) -> Value {
            try await base.perform(timeout: timeout, body)
        }

        func onBlocking(_ handler: @escaping @Sendable (Bool) -> Void) { alarm.state.withLock { $0.handler = handler } }

        func begin(_ messages: [BrokerMessage], timeout: Duration) async -> PublishConfirms {
            guard alarm.state.withLock(\.isRaised) else { return await base.begin(messages, timeout: timeout) }
            let confirms = PublishConfirms(count: messages.count)
            let wasBlocked = block()
            for (index, message) in messages.enumerated() {
                hold(message, wasBlocked: wasBlocked, at: index, of: confirms) {
                    _ = await base.begin([message], timeout: timeout)
                }
            }
            return confirms
        }

        func publish(_ message: BrokerMessage, delay: Duration, isFine: Bool) async throws(BrokerError) {
            guard alarm.state.withLock(\.isRaised) else {
                return try await base.publish(message, delay: delay, isFine: isFine)
            }
            let confirms = PublishConfirms(count: 1)
            hold(message, wasBlocked: block(), at: 0, of: confirms) {
                try? await base.publish(message, delay: delay, isFine: isFine)
            }
            if let failure = await confirms.failures.first { throw failure.error }
        }

        /// Blocks the connection, and returns whether it was blocked before.
        private func block() -> Bool {
            let (wasBlocked, handler) = alarm.state.withLock { (exchange(&$0.isBlocked, with: true), $0.handler) }
            handler?(true)
            return wasBlocked
        }

        private func hold(
            _ message: BrokerMessage,
            wasBlocked: Bool,
            at index: Int,
            of confirms: PublishConfirms,
            deliver: @escaping @Sendable () async -> Void
        ) {
            if message.waitsForRoom || !wasBlocked {
                let read: @Sendable () async -> Void = {
                    await deliver()
                    if message.waitsForRoom { confirms.note(nil, of: index) }
                }
                alarm.state.withLock { $0.unread.append(read) }
            }
            guard !message.waitsForRoom else { return }
            var error = BrokerError(kind: .blocked, attempt: "publishing", reason: "low on memory")
            error.wasNotSent = wasBlocked
            confirms.note(error, of: index)
        }
    }
}
