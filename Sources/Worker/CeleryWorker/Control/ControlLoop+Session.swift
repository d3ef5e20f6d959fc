import CeleryProtocol
import ChardIO
import Logging
import Synchronization

extension ControlLoop: BrokerSessionDelegate {
    func sessionDidConnect(_ connection: any BrokerConnection) throws(BrokerError) {
        reset()
        let settings = core.configuration.worker
        try open(.events, on: connection)
        try open(.replies, on: connection)
        if settings.remoteControl { try open(.inbox, on: connection) }
        if settings.gossip { try open(.gossip, on: connection) }
        if settings.mingle, settings.remoteControl { try open(.mingle, on: connection) }
    }

    func session(_ connection: any BrokerConnection, received batch: DeliveryBatch) throws(BrokerError) {
        for delivery in batch.deliveries {
            switch Part(rawValue: delivery.channel) {
            case .inbox: try receivedRequest(delivery, batch.bytes, on: connection)
            case .mingle: mingle.received(delivery, batch.bytes)
            case .gossip: try gossip.received(delivery, batch.bytes, self, connection)
            case .events, .replies, nil: break
            }
        }
    }

    func session(_ connection: any BrokerConnection, received event: BrokerEvent) throws(BrokerError) {
        switch event {
        case .consumerCancelled(let channel):
            guard let part = Part(rawValue: channel), channels.isOpen(part) else { return }
            connection.closeChannel(channel)
            lost(part, "the broker cancelled its consumer")
        case .channelClosed(let channel, let error):
            guard let part = Part(rawValue: channel) else { return }
            lost(part, "\(error)")
        case .blocked: isBlocked = true
        case .unblocked: isBlocked = false
        case .confirmed, .pong, .mayStart, .fetchedNothing: break
        }
    }

    func sessionDidLose(_ error: BrokerError) { reset() }

    func sessionCannotConnect(_ error: BrokerError) {
        core.control.inbox.store(.away, ordering: .releasing)
        core.changes.notify()
    }

    // MARK: Channels

    /// Opens the channel of a part with all that belongs to it; an error that leaves the connection whole is told once,
    /// and the part is tried again later.
    func open(_ part: Part, on connection: any BrokerConnection) throws(BrokerError) {
        // The worker's startup waits for the inbox.
        defer { if part == .inbox { core.changes.notify() } }
        do throws(BrokerError) {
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
            if part == .inbox { core.control.inbox.store(error.kind == .inUse ? .taken : .away, ordering: .releasing) }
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

    private func advice(_ part: Part, _ error: BrokerError) -> String {
        guard part == .inbox, error.kind == .inUse else { return "\(error)" }
        return
            """
            a node named \(core.nodename) is already using this process mailbox. Shut down the other node, or give \
            each node a unique name with -n. A disconnected node keeps its name for a few heartbeat intervals
            """
    }

    private func openInbox(_ connection: any BrokerConnection) throws(BrokerError) {
        let channel = Part.inbox.rawValue
        try connection.declare(exchanges.requestExchange, channel: channel)
        var mailbox = exchanges.requests(for: core.nodename)
        do throws(BrokerError) {
            try connection.subscribe(mailbox, channel: channel)
        } catch  where error.kind == .inUse && core.mayShareName {
            core.logger.warning(
                """
                another node is named \(core.nodename), so both will answer commands and monitors cannot tell them \
                apart; give each node a unique name with -n
                """
            )
            mailbox.hasFixedName = false
            try connection.openChannel(channel)
            try connection.subscribe(mailbox, channel: channel)
        }
    }

    private func openGossip(_ connection: any BrokerConnection) throws(BrokerError) {
        try declareEvents(connection, .gossip)
        try gossip.subscribe(on: connection)
    }

    private func declareEvents(_ connection: any BrokerConnection, _ part: Part) throws(BrokerError) {
        try connection.declare(exchanges.eventExchange, channel: part.rawValue)
    }
}
