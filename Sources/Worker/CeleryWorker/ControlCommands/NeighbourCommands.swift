import CeleryProtocol
import ChardServices

/// `hello`: receives the revoked IDs of a starting worker, and replies with this worker's IDs and logical clock.
struct HelloCommand: ControlCommand {
    static let names = ["hello"]

    let sender: String
    /// The sender's revoked IDs. Older workers send them as the keys of a map.
    let revoked: CeleryValue?
    /// Chard's workers set this to get only the IDs that they did not send. Otherwise every worker would return the
    /// whole list.
    let onlyNew: Bool?

    private enum CodingKeys: String, CodingKey {
        case sender = "from_node"
        case revoked
        case onlyNew = "only_new"
    }

    func run(on core: WorkerCore) -> CeleryValue? {
        guard sender != core.nodename else { return .null }
        core.logger.info("sync with \(sender)")
        core.revocations.merge(revoked)

        let sent = revoked?.arrayValue?.compactMap(\.stringValue) ?? []
        let omitted = Set(onlyNew == true ? sent : [])
        let ids = core.revocations.forNeighbours.filter { !omitted.contains($0) }
        return [
            "revoked": .array(ids.map(CeleryValue.string)),
            "clock": .int(core.control.clock.forward()),
        ]
    }
}

/// `election`: starts an election among the workers, whose winner performs the action. See `Gossip`.
struct ElectionCommand: ControlCommand {
    static let names = ["election"]

    let id: String
    let topic: String
    let action: CeleryValue?

    func run(on core: WorkerCore) -> CeleryValue? {
        core.control.send(.election(id: id, topic: topic, action: action ?? .null))
        return .null
    }
}

/// `clock`: reports the worker's logical clock.
struct ClockCommand: ControlCommand {
    static let names = ["clock"]

    func run(on core: WorkerCore) -> CeleryValue? { ["clock": .int(core.control.clock.value)] }
}

/// `ping`: reports that the worker is alive.
struct PingCommand: ControlCommand {
    static let names = ["ping"]

    func run(on core: WorkerCore) -> CeleryValue? {
        // Celery's worker is silent once its shutdown has begun, and deployments wait for a reply from its successor.
        if core.python != nil, core.shutdown.hasBegun { return nil }
        return .ok("pong")
    }
}
