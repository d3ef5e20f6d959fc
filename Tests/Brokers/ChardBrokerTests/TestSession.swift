import ChardBroker
import ChardIO
import Synchronization
import Testing

/// Runs a `BrokerSession` on its own thread, and describes what it receives, one line each.
final class TestSession: Sendable {
    typealias Call = @Sendable (any BrokerConnection) throws(BrokerError) -> Void

    static let channel = BrokerChannel.first

    private final class Inbox: Sendable {
        let calls = Mutex<[(Call, CheckedContinuation<Void, any Error>)]>([])
        let deliveries = Mutex<[BrokerDelivery]>([])
    }

    private let inbox = Inbox()
    private let lines: AsyncStream<String>
    private let reactor: Reactor

    init(_ broker: any Broker) {
        let (lines, continuation) = AsyncStream<String>.makeStream()
        self.lines = lines
        reactor = Reactor(name: "test-session") { [inbox] waker in
            let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
            return [Source(broker.session(name: "chard test", logger: logger, waker: waker), inbox, continuation)]
        }
    }

    deinit { stop() }

    var deliveries: [BrokerDelivery] { inbox.deliveries.withLock { $0 } }

    func stop() { reactor.stop() }

    /// Runs `call` on the session's thread, once it is connected and has opened ``channel``.
    func run(_ call: @escaping Call) async throws {
        try await withCheckedThrowingContinuation { continuation in
            inbox.calls.withLock { $0.append((call, continuation)) }
            reactor.waker.wake()
        }
    }

    func consume(_ queue: QueueSettings, prefetch: UInt16 = 0) async throws {
        try await run { (connection) throws(BrokerError) in
            try connection.prepare(queue)
            try connection.limitPrefetch(prefetch, channel: Self.channel)
            try connection.consume(queue.name, consumerTag: "test", channel: Self.channel)
        }
    }

    /// A delivery is `TAG:BODY`, with `!` if it is redelivered. The suite's time limit bounds the wait.
    func next(_ count: Int = 1) async -> [String] { await lines.prefix(count).reduce([]) { $0 + [$1] } }

    /// Sends the acknowledgements, and returns what arrives until the broker has handled them.
    func settle() async throws -> [String] {
        try await run { (connection) throws(BrokerError) in try connection.ping(channel: Self.channel) }
        return await lines.prefix { $0 != "pong" }.reduce([]) { $0 + [$1] }
    }

    private final class Source: ReactorSource, BrokerSessionDelegate {
        private let session: any BrokerSession
        private let inbox: Inbox
        private let lines: AsyncStream<String>.Continuation

        init(_ session: any BrokerSession, _ inbox: Inbox, _ lines: AsyncStream<String>.Continuation) {
            self.session = session
            self.inbox = inbox
            self.lines = lines
            session.delegate = self
        }

        var interest: ReactorInterest? { session.interest }
        var moreInterests: [ReactorInterest] { session.moreInterests }

        func turn(now: MonotonicTime, ready: ReactorEvents) -> MonotonicTime {
            let deadline = session.turn(now: now, ready: ready)
            guard let connection = session.connection else { return deadline }
            for (call, continuation) in takeCalls() { continuation.resume(with: Result { try call(connection) }) }
            return connection.hasInput ? now : deadline
        }

        func shutDown() { session.close() }

        func sessionDidConnect(_ connection: any BrokerConnection) throws(BrokerError) {
            try connection.openChannel(TestSession.channel)
        }

        func session(_ connection: any BrokerConnection, received batch: DeliveryBatch) {
            inbox.deliveries.withLock { $0 += batch.deliveries }
            for (delivery, body) in zip(batch.deliveries, batch.bodies) {
                lines.yield("\(delivery.deliveryTag):\(body)\(delivery.redelivered ? "!" : "")")
            }
        }

        func session(_ connection: any BrokerConnection, received event: BrokerEvent) {
            switch event {
            case .pong: lines.yield("pong")
            case .fetchedNothing(let id): lines.yield("nothing for \(id)")
            case .mayStart(_, let tag): lines.yield("may start \(tag)")
            case .consumerCancelled: lines.yield("cancelled")
            case .confirmed(let id, nil): lines.yield("confirmed \(id)")
            default: lines.yield("\(event)")
            }
        }

        func sessionDidLose(_ error: BrokerError) { lines.yield("lost: \(error)") }

        func sessionDidResume(_ connection: any BrokerConnection) { lines.yield("resumed") }

        func sessionCannotConnect(_ error: BrokerError) {
            for (_, continuation) in takeCalls() { continuation.resume(throwing: error) }
        }

        private func takeCalls() -> [(Call, CheckedContinuation<Void, any Error>)] {
            inbox.calls.withLock { exchange(&$0, with: []) }
        }
    }
}
