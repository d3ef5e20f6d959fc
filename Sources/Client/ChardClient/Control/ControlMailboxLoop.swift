import CeleryProtocol
import ChardIO
import Logging
import Synchronization

/// The mailbox's side on the thread that owns its connection.
final class ControlMailboxLoop: ReactorSource {
    private struct Open {
        var inquiry: ControlMailbox.Inquiry
        var answers: ControlMailbox.Inquiry.Answers
        var deadline: MonotonicTime
        var count = 0
        var confirm: UInt64?
    }

    private let session: any BrokerSession
    private let inbox: ControlMailbox.Inbox
    private let exchanges: ControlExchanges
    private let accept: AcceptContent
    private let signing: ControlSigning
    private let logger: Logger
    private let brokers: Int
    private let oid = TaskID.make()
    private let clock = LamportClock()
    private var waiting: [ControlMailbox.Inquiry] = []
    /// Requests whose answers are gathered, by ticket.
    private var open: [String: Open] = [:]
    /// Requests without answers that the broker has not confirmed, by the ID of their confirm.
    private var unconfirmed: [UInt64: ControlMailbox.Inquiry] = [:]
    private var failures = 0
    private var lastError: BrokerError?

    init(
        _ session: any BrokerSession,
        inbox: ControlMailbox.Inbox,
        exchanges: ControlExchanges,
        accept: AcceptContent,
        signing: ControlSigning,
        logger: Logger,
        brokers: Int
    ) {
        self.session = session
        self.inbox = inbox
        self.exchanges = exchanges
        self.accept = accept
        self.signing = signing
        self.logger = logger
        self.brokers = brokers
        session.delegate = self
    }

    var interest: ReactorInterest? { session.interest }
    var moreInterests: [ReactorInterest] { session.moreInterests }

    func turn(now: MonotonicTime, ready: ReactorEvents) -> MonotonicTime {
        waiting += inbox.takeAll()
        var deadline = MonotonicTime.distantFuture
        // The connection is made on demand: a process that asks nothing holds none.
        if session.connection != nil || !waiting.isEmpty { deadline = session.turn(now: now, ready: ready) }
        if let connection = session.connection { send(on: connection) }
        return min(deadline, dropOverdue(.now))
    }

    func shutDown() {
        session.close()
        fail(waiting + inbox.takeAll() + unconfirmed.values + open.values.map(\.inquiry), ControlMailbox.stopped)
        waiting = []
        unconfirmed = [:]
        open = [:]
    }

    private func fail(_ inquiries: [ControlMailbox.Inquiry], _ error: BrokerError) {
        for inquiry in inquiries { inquiry.done(error) }
    }

    // MARK: Sending

    private func send(on connection: any BrokerConnection) {
        do throws(BrokerError) {
            while let next = waiting.first {
                try publish(next, on: connection)
                waiting.removeFirst()
            }
        } catch {
            session.lose(error)
        }
    }

    private func publish(_ inquiry: ControlMailbox.Inquiry, on connection: any BrokerConnection) throws(BrokerError) {
        var request = inquiry.request
        request.clock = clock.forward()
        var expires = 0.0
        if let answers = inquiry.answers {
            let ticket = TaskID.make()
            request.ticket = ticket
            request.replyTo = .init(exchange: exchanges.replies, routingKey: oid)
            expires = WallClock.seconds + answers.timeout.secondsValue
            let deadline = MonotonicTime.now.advanced(by: answers.timeout)
            open[ticket] = Open(inquiry: inquiry, answers: answers, deadline: deadline)
        }
        let message: BrokerMessage
        do {
            message = try signing.message(for: request, expires: expires, exchange: exchanges.requests)
        } catch {
            if let ticket = request.ticket { open[ticket] = nil }
            return inquiry.done(error)
        }
        do throws(BrokerError) {
            let id = try connection.sendConfirmed(message)
            if let ticket = request.ticket { open[ticket]?.confirm = id } else { unconfirmed[id] = inquiry }
        } catch {
            // It stays in `waiting`, and must end only once.
            if let ticket = request.ticket { open[ticket] = nil }
            throw error
        }
    }

    /// Returns when the next one is overdue.
    private func dropOverdue(_ now: MonotonicTime) -> MonotonicTime {
        for (ticket, entry) in open where entry.deadline <= now {
            open[ticket] = nil
            entry.inquiry.done(nil)
        }
        let late = waiting.filter { $0.deadline <= now } + unconfirmed.values.filter { $0.deadline <= now }
        if !late.isEmpty {
            waiting.removeAll { $0.deadline <= now }
            unconfirmed = unconfirmed.filter { $0.value.deadline > now }
            let reason = "the broker did not accept the request in time"
            fail(late, lastError ?? BrokerError(kind: .timedOut, attempt: "sending a control command", reason: reason))
        }
        let deadlines = open.values.map(\.deadline) + waiting.map(\.deadline) + unconfirmed.values.map(\.deadline)
        return deadlines.min() ?? .distantFuture
    }
}

extension ControlMailboxLoop: BrokerSessionDelegate {
    func sessionDidConnect(_ connection: any BrokerConnection) throws(BrokerError) {
        let channel = BrokerChannel.first
        try connection.openChannel(channel)
        try connection.declare(exchanges.requestExchange, channel: channel)
        try connection.declare(exchanges.replyExchange, channel: channel)
        try connection.subscribe(exchanges.replies(for: oid, tag: oid, messageTTL: .seconds(300)), channel: channel)
        failures = 0
        lastError = nil
    }

    func session(_ connection: any BrokerConnection, received batch: DeliveryBatch) {
        for delivery in batch.deliveries {
            let message: RawMessage
            do {
                message = try signing.open(reply: RawMessage(delivery, in: batch.bytes))
            } catch {
                logger.warning("remote control: dropped a reply: \(error)")
                continue
            }
            let replies = try? ControlReply.decode(
                properties: message.properties,
                body: message.body,
                in: message.bytes,
                accept: accept
            )
            for reply in replies ?? [] { take(reply) }
        }
    }

    private func take(_ reply: ControlReply) {
        clock.adjust(reply.clock)
        // Answers of workers so old that they do not repeat the ticket can only be told apart when one request is open.
        guard let ticket = reply.ticket ?? (open.count == 1 ? open.keys.first : nil), var entry = open[ticket] else {
            return
        }
        entry.answers.take(reply)
        entry.count += 1
        open[ticket] = entry
        guard let limit = entry.answers.limit, entry.count >= limit else { return }
        open[ticket] = nil
        entry.inquiry.done(nil)
    }

    func session(_ connection: any BrokerConnection, received event: BrokerEvent) throws(BrokerError) {
        switch event {
        case .confirmed(let id, let error):
            // RabbitMQ closes the channel instead.
            if let error, error.kind == .denied, let ticket = open.first(where: { $0.value.confirm == id })?.key {
                open.removeValue(forKey: ticket)?.inquiry.done(error)
            }
            unconfirmed.removeValue(forKey: id)?
                .done(error.map { BrokerError(kind: $0.kind, attempt: "sending a control command", reason: $0.reason) })
        case .channelClosed(_, let error): throw error
        case .consumerCancelled:
            throw BrokerError(
                kind: .unavailable,
                attempt: "sending a control command",
                reason: "the reply queue was deleted"
            )
        case .blocked, .unblocked, .pong, .mayStart, .fetchedNothing: break
        }
    }

    func sessionDidLose(_ error: BrokerError) {
        lastError = error
        fail(open.values.map(\.inquiry), error)
        open = [:]
        // Commands may arrive twice, which does no harm; and must not get lost.
        waiting = unconfirmed.sorted { $0.key < $1.key }.map(\.value) + waiting
        unconfirmed = [:]
    }

    /// Gives up when no broker of the list is there, or at once when one refuses us.
    func sessionCannotConnect(_ error: BrokerError) {
        lastError = error
        failures += 1
        guard failures >= brokers || error.kind == .loginRefused else { return }
        failures = 0
        fail(waiting, error)
        waiting = []
    }
}
