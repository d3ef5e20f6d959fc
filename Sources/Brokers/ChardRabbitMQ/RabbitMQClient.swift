import ChardAMQP
import ChardIO
import Synchronization

/// The `BrokerClient` of RabbitMQ, which runs everything on the connection of an `AMQPPublisher`.
final class RabbitMQClient: BrokerClient {
    let publisher: AMQPPublisher
    /// How long to wait for the confirm of a delayed message.
    let timeout: Duration
    /// The queues whose ``DelayGate`` exists, and until when that is assumed.
    let gates = Mutex<[String: (until: MonotonicTime, version: RabbitMQVersion?)]>([:])

    init(_ publisher: AMQPPublisher, timeout: Duration) {
        self.publisher = publisher
        self.timeout = timeout
    }

    func begin(_ messages: [BrokerMessage], timeout: Duration) -> PublishConfirms {
        publisher.begin(messages.map(\.withToken), timeout: timeout)
    }

    func perform<Value: Sendable>(
        timeout: Duration,
        _ body: @escaping @Sendable (any QueueAccess) throws(BrokerError) -> Value
    ) async throws(BrokerError) -> Value {
        try await publisher.perform(timeout: timeout, onAnyConnection: true) {
            (connection, channel) throws(BrokerError) in
            try body(RabbitMQQueues(connection, channel: channel))
        }
    }

    func reader() -> any QueueReader { Reader(publisher) }

    func onBlocking(_ handler: @escaping @Sendable (Bool) -> Void) { publisher.onBlocking(handler) }

    func stop() { publisher.stop() }
}

/// A `QueueReader` that keeps its own channel open between calls.
///
/// `@unchecked Sendable`: its variables are used only inside `AMQPPublisher.perform`, on the connection's thread.
private final class Reader: QueueReader, @unchecked Sendable {
    /// The reader's channel. The publisher uses channels 1 to 4.
    private static let channel: UInt16 = 7

    private let publisher: AMQPPublisher
    private weak var connection: AMQPConnection?
    private var state: RabbitMQQueues.State?

    init(_ publisher: AMQPPublisher) { self.publisher = publisher }

    func perform<Value: Sendable>(
        timeout: Duration,
        _ body: @escaping @Sendable (any QueueAccess) throws(BrokerError) -> Value
    ) async throws(BrokerError) -> Value {
        // A replaced connection is signalled with nil, because throwing here would drop the new connection too.
        let value = try await publisher.perform(timeout: timeout) { [self] (current, _) throws(BrokerError) -> Value? in
            guard state == nil || connection === current else { return nil }
            let queues = RabbitMQQueues(current, channel: Self.channel, state: state ?? .closed)
            defer {
                connection = current
                state = queues.state
            }
            return try body(queues)
        }
        guard let value else {
            throw BrokerError(kind: .unavailable, attempt: "reading a queue", reason: "the connection was lost")
        }
        return value
    }

    func close() async throws(BrokerError) {
        try await publisher.perform { [self] (current, _) throws(BrokerError) in
            if connection === current { current.closeChannel(Self.channel) }
            connection = nil
        }
    }
}
