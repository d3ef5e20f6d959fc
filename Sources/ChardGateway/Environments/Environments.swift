import CeleryWorker

/// A broker and a result backend that the gateway sends work to.
struct GatewayEnvironment: Sendable {
    /// Empty for the gateway's own environment if it has no name.
    let name: String
    let celery: Celery
}

/// The environments behind the gateway, and the choice between them.
final class Environments: GatewayPart {
    /// The gateway's own comes first.
    let all: [GatewayEnvironment]

    init(_ site: GatewaySite) throws { all = [GatewayEnvironment(name: "", celery: site.celery)] }

    subscript(name: String) -> GatewayEnvironment? { all.first { $0.name == name } }

    /// Called for every authorized task. A repeated request keeps the environment that was recorded the first time.
    func route(_ submission: TaskSubmission, of request: GatewayRequest) throws -> GatewayEnvironment { all[0] }
}
