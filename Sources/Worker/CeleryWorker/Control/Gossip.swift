import CeleryProtocol
import ChardIO
import Logging
import OrderedCollections

/// Listens to the other workers' events: keeps the logical clock, knows who is alive, and holds elections
/// (`celery/worker/consumer/gossip.py`).
///
/// Lives on the control thread.
final class Gossip {
    private static let allEvents = "worker.#"
    private static let channel = ControlLoop.Part.gossip.rawValue

    private let core: WorkerCore
    private var elections = Elections()
    private var sampling = HeartbeatSampling(at: .now)
    private var subscription: Subscription?

    init(_ core: WorkerCore) { self.core = core }

    /// Subscribes on the new gossip channel. Elections and shutdowns arrive even while heartbeats do not.
    func subscribe(on connection: any BrokerConnection) throws(BrokerError) {
        let keys = ["worker.elect", "worker.offline", Self.allEvents]
        let new = core.configuration.exchanges.events(matching: keys, tag: "gossip", messageTTL: .seconds(2))
        try connection.subscribe(new, channel: Self.channel)
        subscription = new
        sampling = HeartbeatSampling(at: .now)
        core.control.roster.resume(at: .now)
    }

    /// This worker takes part in an election.
    func begin(_ id: String) { elections.begin(id, at: .now) }

    func received(
        _ delivery: BrokerDelivery,
        _ bytes: [UInt8],
        _ loop: ControlLoop,
        _ connection: any BrokerConnection
    ) throws(BrokerError) {
        // Without `fanout_patterns`, Redis delivers all events.
        guard !bytes[delivery.routingKey].starts(with: "task.".utf8) else { return }
        let events: [CeleryMap]
        do {
            let message = try loop.signing.open(event: RawMessage(delivery, in: bytes))
            events = try EventMessage.decode(
                properties: message.properties,
                body: message.body,
                in: message.bytes,
                limits: core.context.limits
            )
        } catch {
            return core.logger.error("gossip: cannot decode an event: \(error)")
        }
        for event in events { try received(event, loop, connection) }
    }

    private func received(_ event: CeleryMap, _ loop: ControlLoop, _ connection: any BrokerConnection) throws(BrokerError) {
        guard let type = event["type"]?.stringValue, let hostname = event["hostname"]?.stringValue else { return }
        switch type {
        case "worker-elect":
            guard let vote = Elections.Candidate(event), let id = event["id"]?.stringValue else {
                return core.logger.error("election request missing field id, clock, pid or topic")
            }
            elections.add(vote, to: id, at: .now)
            try loop.publish("worker-elect-ack", ["id": .string(id)], on: connection)
        case "worker-elect-ack": break
        case _ where !type.hasPrefix("worker-"): break
        case _ where hostname == core.nodename: core.control.clock.forward()
        default:
            core.control.clock.adjust(event["clock"]?.intValue ?? 0)
            noted(type, hostname, event)
        }
    }

    private func noted(_ type: String, _ hostname: String, _ event: CeleryMap) {
        if type == "worker-offline" {
            if core.control.roster.left(hostname) { core.logger.debug("\(hostname) left") }
        } else if core.control.roster.heard(hostname, interval: event["freq"]?.doubleValue ?? 60) {
            core.logger.debug("\(hostname) joined the party")
        }
    }

    /// Concludes the elections that are over.
    func turn(_ now: MonotonicTime) -> MonotonicTime {
        guard core.configuration.worker.gossip else { return .distantFuture }
        for (id, winner) in elections.results(at: now) { elected(winner, id) }
        return elections.nextEnd
    }

    /// Notices workers that have fallen silent, and pauses or resumes the heartbeats. The channel must be open.
    func sample(_ now: MonotonicTime, _ connection: any BrokerConnection) throws(BrokerError) -> MonotonicTime {
        guard now >= sampling.end, let subscription else { return sampling.end }
        let roster = core.control.roster
        let wasListening = sampling.isListening
        if wasListening {
            for name in roster.newlyLost(at: now) { core.logger.info("missed heartbeat from \(name)") }
        }
        sampling.advance(at: now, neighbours: roster.aliveCount)
        if !sampling.isListening {
            try connection.listen(false, to: Self.allEvents, in: subscription, channel: Self.channel)
        } else if !wasListening {
            try connection.listen(true, to: Self.allEvents, in: subscription, channel: Self.channel)
            roster.resume(at: .now)
            sampling = HeartbeatSampling(at: .now)
        }
        return sampling.end
    }

    private func elected(_ winner: Elections.Candidate, _ id: String) {
        guard winner.name == "\(core.nodename).\(core.celery.processID)" else {
            return core.logger.info("node \(winner.name) elected for '\(id)'")
        }
        core.logger.info("I won the election '\(id)'")
        guard winner.topic == "task" else {
            return core.logger.error("Unknown election topic '\(winner.topic)'")
        }
        guard let signature = Signature(celeryValue: winner.action) else {
            return core.logger.error("Could not call task: the election's action is not a signature")
        }
        Task { [core] in
            do {
                try await core.celery.publish(signature)
            } catch {
                core.logger.error("Could not call task: \(error)")
            }
        }
    }
}
