import CeleryProtocol
import ChardServices

/// `hello`: a starting worker sends its revoked IDs, and gets this worker's IDs and logical clock.
struct HelloCommand: ControlCommand {
    static let names = ["hello"]
    let from_node: String
    /// IDs. Older workers send them as the keys of a map.
    let revoked: CeleryValue?
    /// Chard's workers set this to get only the ids that they did not send. Otherwise every worker would return the whole list.
    let only_new: Bool?

    func run(on core: WorkerCore) -> CeleryValue? {
        guard from_node != core.nodename else { return .null }
        core.logger.info("sync with \(from_node)")
        core.revocations.merge(revoked)
        let known = Set(only_new == true ? revoked?.arrayValue?.compactMap(\.stringValue) ?? [] : [])
        return [
            "revoked": .array(core.revocations.snapshot.filter { !known.contains($0) }.map(CeleryValue.string)),
            "clock": .int(core.control.clock.forward()),
        ]
    }
}

/// `election`: the workers choose one among them, which then acts; see `Gossip`.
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

/// `clock`: the logical clock.
struct ClockCommand: ControlCommand {
    static let names = ["clock"]

    func run(on core: WorkerCore) -> CeleryValue? { ["clock": .int(core.control.clock.value)] }
}

/// `ping`: is the worker there?
struct PingCommand: ControlCommand {
    static let names = ["ping"]

    /// Celery's worker is silent once its shutdown has begun, and deployments wait for a reply from its successor.
    func run(on core: WorkerCore) -> CeleryValue? { core.python != nil && core.shutdown.hasBegun ? nil : .ok("pong") }
}
