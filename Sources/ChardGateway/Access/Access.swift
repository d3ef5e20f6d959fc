import CeleryWorker
import ChardIO

/// An authenticated caller.
struct GatewayClient: Sendable {
    let name: String
    var maxBodyBytes = 1 << 20
    var maxDepth = 32
}

/// Decides who a caller is and what it may do.
final class Access: GatewayPart {
    init(_ site: GatewaySite) throws {}

    /// Called for every request below `/v1`, before its body is read.
    func authenticate(_ head: RequestHead) async throws -> GatewayClient {
        throw Problem(.unauthenticated, "no client is configured; add one to gateway.clients")
    }

    /// Called for every task before it is routed. It may add to the task, such as the client's tenant.
    func authorize(_ submission: inout TaskSubmission, of request: GatewayRequest) throws {}

    /// Called for every 401, 403, 413 and 429 response.
    func noteDenial(_ problem: Problem, of head: RequestHead, client: GatewayClient?) {}
}
