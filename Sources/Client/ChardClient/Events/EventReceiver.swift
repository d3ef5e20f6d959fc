import CeleryProtocol
import ChardIO
import Logging

/// Listens to all events, and asks the workers to show themselves when it begins (`celery/events/receiver.py`): on a channel
/// of its own, for a user who may only listen is refused there, and hears them all the same.
///
/// Lives on a thread of its own.
final class EventReceiver: ReactorSource, BrokerSessionDelegate {
    private static let channel = BrokerChannel.first
    private static let requestChannel = BrokerChannel.first + 1

    private let session: any BrokerSession
    private let logger: Logger
    private let inbox: EventInbox
    private let exchanges: ControlExchanges
    private let signing: ControlSigning
    /// How long events wait in the broker while they are not read.
    private let patience: Duration
    private var nextSlowTurn = MonotonicTime(nanoseconds: 0)

    init(
        _ session: any BrokerSession,
        exchanges: ControlExchanges,
        signing: ControlSigning,
        patience: Duration,
        inbox: EventInbox,
        logger: Logger
    ) {
        self.session = session
        self.exchanges = exchanges
        self.signing = signing
        self.patience = patience
        self.inbox = inbox
        self.logger = logger
        session.delegate = self
    }

    var interest: ReactorInterest? { isWaiting ? nil : session.interest }
    var moreInterests: [ReactorInterest] { isWaiting ? [] : session.moreInterests }

    func turn(now: MonotonicTime, ready: ReactorEvents) -> MonotonicTime {
        guard isWaiting else { return session.turn(now: now, ready: ready) }
        // The connection's heartbeats are only kept while it is read.
        if now >= nextSlowTurn {
            _ = session.turn(now: now, ready: .read)
            let heartbeat = max(session.connection?.heartbeat ?? 0, 4)
            nextSlowTurn = now.advanced(byNanoseconds: Int64(heartbeat) * 250_000_000)
        }
        return nextSlowTurn
    }

    /// Nothing is read while too much waits to be taken.
    private var isWaiting: Bool { session.connection != nil && inbox.isFull }

    func shutDown() { session.close() }

    func sessionDidConnect(_ connection: any BrokerConnection) throws(BrokerError) {
        let channel = Self.channel
        var exchange = exchanges.eventExchange
        exchange.acceptsExisting = true
        try connection.openChannel(channel)
        try connection.declare(exchange, channel: channel)
        try connection.subscribe(exchanges.events(matching: ["#"], tag: "events", messageTTL: patience), channel: channel)
        do throws(BrokerError) {
            try askForHeartbeats(connection)
        } catch  where error.kind == .denied || error.kind == .invalid {
            logger.debug("cannot request heartbeats from workers: \(error)")
        }
        inbox.put(.connected(WallClock.seconds))
    }

    private func askForHeartbeats(_ connection: any BrokerConnection) throws(BrokerError) {
        let channel = Self.requestChannel
        try connection.openChannel(channel)
        try connection.declare(exchanges.requestExchange, channel: channel)
        let request = try signing.message(for: ControlRequest("heartbeat"), expires: 0, exchange: exchanges.requests)
        try connection.send(request, channel: channel)
    }

    func session(_ connection: any BrokerConnection, received batch: DeliveryBatch) {
        var (events, unreadable): ([CeleryMap], Int) = ([], 0)
        for delivery in batch.deliveries {
            do {
                let message = try signing.open(event: RawMessage(delivery, in: batch.bytes))
                events += try EventMessage.decode(properties: message.properties, body: message.body, in: message.bytes)
            } catch {
                unreadable += 1
                logger.error("cannot decode an event: \(error)")
            }
        }
        inbox.put(events, bytes: batch.bytes.count, unreadable: unreadable)
    }

    func session(_ connection: any BrokerConnection, received event: BrokerEvent) throws(BrokerError) {
        switch event {
        case .channelClosed(Self.requestChannel, let error):
            logger.debug("cannot request heartbeats from workers: \(error)")
        // Without its queue nothing comes any more; a new connection brings a new one.
        case .channelClosed(_, let error): throw error
        case .consumerCancelled:
            throw BrokerError(kind: .unavailable, attempt: "listening to events", reason: "the queue was deleted")
        case .blocked, .unblocked, .confirmed, .pong, .mayStart, .fetchedNothing: break
        }
    }

    func sessionDidLose(_ error: BrokerError) { inbox.put(.lost(WallClock.seconds, reason: "\(error)")) }

    func sessionCannotConnect(_ error: BrokerError) { inbox.put(.unheard(reason: "\(error)")) }
}
