import Hummingbird

/// Routes each request to the monitor of the broker in its path.
struct BrokerResponder<Inner: HTTPResponder>: HTTPResponder {
    let main: Inner
    /// The responders of the additional brokers, with their full prefixes, such as `/chard/brokers/eu`.
    let others: [(prefix: String, responder: Inner)]

    func respond(to request: Request, context: Inner.Context) async throws -> Response {
        let path = request.head.path ?? ""
        let other = others.first { OwnPath.isBelow($0.prefix, path) }
        return try await (other?.responder ?? main).respond(to: request, context: context)
    }
}
