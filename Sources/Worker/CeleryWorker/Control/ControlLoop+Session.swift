import CeleryProtocol
import ChardAMQP
import ChardIO
import Logging
import Synchronization

extension ControlLoop: AMQPSessionDelegate {
    func sessionDidConnect(_ connection: AMQPConnection) throws(AMQPError) {
        reset()
        let settings = core.configuration.worker
        try open(.events, on: connection)
        try open(.replies, on: connection)
        if settings.remoteControl { try open(.inbox, on: connection) }
        if settings.gossip { try open(.gossip, on: connection) }
        if settings.mingle, settings.remoteControl { try open(.mingle, on: connection) }
    }

    func session(_ connection: AMQPConnection, received batch: AMQPDeliveryBatch) throws(AMQPError) {
        for delivery in batch.deliveries {
            switch Part(rawValue: delivery.channel) {
            case .inbox: try receivedRequest(delivery, batch.bytes, on: connection)
            case .mingle: mingle.received(delivery, batch.bytes)
            case .gossip: try gossip.received(delivery, batch.bytes, self, connection)
            case .events, .replies, nil: break
            }
        }
    }

    func session(_ connection: AMQPConnection, received event: AMQPEvent) throws(AMQPError) {
        switch event {
        case .consumerCancelled(let channel, _):
            guard let part = Part(rawValue: channel), channels.isOpen(part) else { return }
            connection.closeChannel(channel)
            lost(part, "the broker cancelled its consumer")
        case .channelClosed(let channel, let error):
            guard let part = Part(rawValue: channel) else { return }
            lost(part, "\(error)")
        case .blocked: isBlocked = true
        case .unblocked: isBlocked = false
        case .confirmed, .nacked, .returned, .pong: break
        }
    }

    func sessionDidLose(_ error: AMQPError) { reset() }

    func sessionCannotConnect(_ error: AMQPError) { core.control.inbox.store(.away, ordering: .releasing) }

    // MARK: Channels

    /// Opens the channel of a part with all that belongs to it; an error that leaves the connection whole is told once,
    /// and the part is tried again later.
    func open(_ part: Part, on connection: AMQPConnection) throws(AMQPError) {
        do throws(AMQPError) {
            try connection.openChannel(part.rawValue)
            switch part {
            case .inbox: try openInbox(connection)
            case .events: try declareEvents(connection, part)
            case .replies: declared = []
            case .mingle: try mingle.begin(connection)
            case .gossip: try openGossip(connection)
            }
            channels.opened(part)
            if part == .inbox {
                core.control.isListening.store(true, ordering: .relaxed)
                core.control.inbox.store(.open, ordering: .releasing)
            }
        } catch {
            if error.endsConnection { throw error }
            if part == .inbox { core.control.inbox.store(error.isLocked ? .taken : .away, ordering: .releasing) }
            lost(part, advice(part, error))
        }
    }

    private func lost(_ part: Part, _ reason: String) {
        if part == .inbox { core.control.isListening.store(false, ordering: .relaxed) }
        guard channels.failed(part, at: .now) else { return }
        // The worker may be about to exit because of its name; see NameCheck.
        let isTaken = part == .inbox && core.control.inbox.load(ordering: .acquiring) == .taken
        core.logger.error("remote control, \(part): \(reason)\(isTaken ? "" : "; trying again until it works")")
    }

    private func advice(_ part: Part, _ error: AMQPError) -> String {
        guard part == .inbox, error.isLocked else { return "\(error)" }
        return
            """
            a node named \(core.nodename) is already using this process mailbox. Shut down the other node, or give \
            each node a unique name with -n. A disconnected node keeps its name for a few heartbeat intervals
            """
    }

    private func openInbox(_ connection: AMQPConnection) throws(AMQPError) {
        let channel = Part.inbox.rawValue
        let queue = exchanges.mailbox(of: core.nodename)
        try connection.declareExchange(
            exchanges.requests,
            type: "fanout",
            durable: false,
            channel: channel
        )
        _ = try connection.declareQueue(
            queue,
            durable: false,
            exclusive: true,
            autoDelete: true,
            arguments: ["x-expires": .integer(10_000), "x-message-ttl": .integer(300_000)],
            channel: channel
        )
        try connection.bindQueue(queue, exchange: exchanges.requests, routingKey: "", channel: channel)
        try connection.consume(queue, consumerTag: "control", noAck: true, channel: channel)
    }

    private func openGossip(_ connection: AMQPConnection) throws(AMQPError) {
        let channel = Part.gossip.rawValue
        try declareEvents(connection, .gossip)
        let queue = "celeryev.\(TaskID.make())"
        _ = try connection.declareQueue(
            queue,
            durable: false,
            exclusive: true,
            autoDelete: true,
            arguments: ["x-expires": .integer(60_000), "x-message-ttl": .integer(2000)],
            channel: channel
        )
        try gossip.bind(queue, on: connection)
        try connection.consume(queue, consumerTag: "gossip", noAck: true, channel: channel)
    }

    private func declareEvents(_ connection: AMQPConnection, _ part: Part) throws(AMQPError) {
        try connection.declareExchange(exchanges.events, type: "topic", channel: part.rawValue)
    }
}

extension AMQPError {
    /// Whether a queue belongs to another connection.
    fileprivate var isLocked: Bool { code == .channelClosed(405) }
}
