import CeleryProtocol
import ChardIO
import Foundation
import Logging
import OrderedCollections
import Synchronization

/// Asks the neighbours at each connection what they know: the time, and which tasks are revoked
/// (`celery/worker/consumer/mingle.py`). Answers are taken for one second. Only a Python app waits for them.
///
/// Lives on the control thread.
final class Mingle {
    private static let patience = Duration.seconds(1)

    private let core: WorkerCore
    private let exchanges: ControlExchanges
    private let signing: ControlSigning
    private var ticket = ""
    private var until: MonotonicTime?
    private var neighbours: Set<String> = []

    init(_ core: WorkerCore) {
        self.core = core
        exchanges = core.configuration.exchanges
        signing = ControlSigning(core.configuration)
    }

    /// Asks; the channel is open.
    func begin(_ connection: any BrokerConnection) throws(BrokerError) {
        let channel = ControlLoop.Part.mingle.rawValue
        let oid = TaskID.make()
        try connection.declare(exchanges.replyExchange, channel: channel)
        try connection.declare(exchanges.requestExchange, channel: channel)
        try connection.subscribe(exchanges.replies(for: oid, tag: "mingle", messageTTL: nil), channel: channel)
        core.logger.info("mingle: searching for neighbors")
        ticket = TaskID.make()
        neighbours = []
        until = MonotonicTime.now.advanced(by: Self.patience)
        try publish(hello(oid), connection, channel)
    }

    private func hello(_ oid: String) -> ControlRequest {
        let revoked = core.revocations.forNeighbours.map(CeleryValue.string)
        var request = ControlRequest(
            "hello",
            arguments: ["from_node": .string(core.nodename), "revoked": .array(revoked), "only_new": true]
        )
        request.ticket = ticket
        request.replyTo = .init(exchange: exchanges.replies, routingKey: oid)
        return request
    }

    private func publish(
        _ request: ControlRequest,
        _ connection: any BrokerConnection,
        _ channel: UInt16
    ) throws(BrokerError) {
        let expires = Date().timeIntervalSince1970 + Self.patience.secondsValue
        let message: BrokerMessage
        do {
            message = try signing.message(for: request, expires: expires, exchange: exchanges.requests)
        } catch {
            return core.logger.error("mingle: \(error)")
        }
        try connection.send(message, channel: channel)
    }

    func received(_ delivery: BrokerDelivery, _ bytes: [UInt8]) {
        let replies: [ControlReply]
        do {
            let message = try signing.open(reply: RawMessage(delivery, in: bytes))
            replies = try ControlReply.decode(
                properties: message.properties,
                body: message.body,
                in: message.bytes,
                accept: core.context.accept,
                limits: core.context.limits
            )
        } catch {
            return core.logger.error("mingle: cannot decode a reply: \(error)")
        }
        for reply in replies where reply.nodename != core.nodename && (reply.ticket ?? ticket) == ticket {
            guard let known = reply.value.mapValue, known["error"] == nil else { continue }
            neighbours.insert(reply.nodename)
            core.control.clock.adjust(known["clock"]?.intValue ?? 0)
            core.revocations.merge(known["revoked"])
        }
    }

    /// Ends the search when its time is over.
    func turn(
        _ now: MonotonicTime,
        _ loop: ControlLoop,
        _ connection: any BrokerConnection
    ) throws(BrokerError)
        -> MonotonicTime
    {
        guard let end = until else { return .distantFuture }
        guard loop.channels.isOpen(.mingle) else {
            until = nil
            return .distantFuture
        }
        guard now >= end else { return end }
        until = nil
        connection.closeChannel(ControlLoop.Part.mingle.rawValue)
        loop.channels.closed(.mingle)
        core.control.hasMingled.store(true, ordering: .relaxed)
        if neighbours.isEmpty {
            core.logger.info("mingle: all alone")
        } else {
            core.logger.info("mingle: sync with \(neighbours.count) nodes")
            core.logger.info("mingle: sync complete")
        }
        return .distantFuture
    }
}
