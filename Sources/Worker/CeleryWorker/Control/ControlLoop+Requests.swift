import CeleryProtocol
import Logging
import OrderedCollections

/// Requests and their answers (`celery/worker/pidbox.py`, `kombu/pidbox.py`).
extension ControlLoop {
    func receivedRequest(
        _ delivery: BrokerDelivery,
        _ bytes: [UInt8],
        on connection: any BrokerConnection
    ) throws(BrokerError) {
        // Clients as a rule have no clock to adjust to.
        core.control.clock.forward()
        let (message, isSigned): (RawMessage, Bool)
        do {
            (message, isSigned) = try screen.open(RawMessage(delivery, in: bytes))
        } catch {
            core.context.audit.record(subject: "control command", reason: error.description)
            return core.logger.error("remote control: rejected a command: \(error)")
        }
        let request: ControlRequest
        do {
            request = try ControlRequest(
                properties: message.properties,
                body: message.body,
                in: message.bytes,
                accept: core.context.accept,
                limits: core.context.limits
            )
            core.control.clock.adjust(request.clock)
            guard try request.isMeant(for: core.nodename) else { return }
        } catch {
            // The app may send commands with a serializer that only Python reads.
            if core.python != nil { return core.control(throughPython: message, isSigned: isSigned) }
            return core.logger.error("Control command error: a message of \(delivery.body.count) bytes: \(error)")
        }
        core.logger.debug("pidbox received method \(request.method)")
        let denial = core.denial(of: request)
        if denial == nil, core.needsPython(request) { return core.control(throughPython: message, isSigned: isSigned) }
        if denial == nil, let command = ControlCommands.waiting(for: request, on: core) {
            Task { [core] in
                core.control.send(.reply(await command.answer(to: request, on: core), request, isSigned: isSigned))
            }
            return
        }
        try reply(denial ?? ControlCommands.run(request, on: core), to: request, isSigned: isSigned, on: connection)
    }

    func reply(
        _ answer: CeleryValue?,
        to request: ControlRequest,
        isSigned: Bool,
        on connection: any BrokerConnection
    ) throws(BrokerError) {
        guard let answer, let target = request.replyTo else { return }
        let reply = ControlReply(
            nodename: core.nodename,
            value: answer,
            ticket: request.ticket,
            clock: core.control.clock.forward()
        )
        try send(reply, to: target, isSigned: isSigned, on: connection)
    }

    /// - Parameter isSigned: Whether the request was. Otherwise its client may be unable to read a signed reply.
    private func send(
        _ reply: ControlReply,
        to target: ControlRequest.ReplyTo,
        isSigned: Bool,
        on connection: any BrokerConnection
    ) throws(BrokerError) {
        guard channels.isOpen(.replies), !isBlocked else {
            return core.logger.warning("remote control: dropped a reply because the broker is not accepting messages")
        }
        do throws(BrokerError) {
            try declareReplies(target.exchange, connection)
            let message = BrokerMessage(
                exchange: target.exchange,
                routingKey: target.routingKey,
                mandatory: false,
                properties: reply.properties,
                body: reply.body
            )
            try connection.send(isSigned ? try signing.signed(reply: message) : message, channel: Part.replies.rawValue)
        } catch {
            if error.endsConnection { throw error }
            core.logger.error("remote control: replying to exchange '\(target.exchange)': \(error)")
            if error.closesChannel { try open(.replies, on: connection) }
        }
    }

    private func declareReplies(_ exchange: String, _ connection: any BrokerConnection) throws(BrokerError) {
        // The default exchange is always there and must not be declared.
        guard !exchange.isEmpty, !declared.contains(exchange) else { return }
        try connection.declare(Exchange(exchange, type: "direct", isDurable: false), channel: Part.replies.rawValue)
        if declared.count > 100 { declared = [] }
        declared.insert(exchange)
    }
}
