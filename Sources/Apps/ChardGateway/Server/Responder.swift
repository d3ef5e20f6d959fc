import CeleryWorker
import ChardIO
import ChardWeb

/// Takes each request through its steps: route, authenticate, validate, apply limits, handle, respond.
final class Responder: Sendable {
    /// The responses that are written to the audit log.
    private static let denialStatuses = [401, 403, 413, 429]

    private let gateway: Gateway
    private let health: GatewayHealth
    private let routes = Routes(Endpoints.all)
    private let crossOrigin: CrossOrigin
    private let openAPIDocument = StrictJSON.bytes(OpenAPI.document())

    init(_ gateway: Gateway, health: GatewayHealth) {
        self.gateway = gateway
        self.health = health
        crossOrigin = CrossOrigin(origins: gateway.context.settings.corsOrigins)
    }

    func respond(to exchange: Exchange) async {
        let head = exchange.head
        var reply = await reply(to: exchange)
        reply.headers += [("X-Request-ID", head.id), ("Cache-Control", "no-store")]
        crossOrigin.addHeaders(to: &reply, for: head)

        do {
            try await exchange.send(reply, access: gateway.access)
        } catch {
            // The stream's status has been sent already, so the error can only be logged.
            report(error, in: head)
        }
    }

    private func reply(to exchange: Exchange) async -> Reply {
        let head = exchange.head
        switch routes.match(head.method, head.path) {
        case .endpoint(let endpoint, let arguments):
            return await call(endpoint, pathArguments: arguments, for: exchange)
        case .otherMethods(let methods):
            return replyToOtherMethod(head, allowed: methods)
        case .nothing:
            return await replyOutsideAPI(head)
        }
    }

    /// Serves the health endpoints and the OpenAPI document, which need no credentials.
    private func replyOutsideAPI(_ head: RequestHead) async -> Reply {
        let healthPath = HealthAnswer.Path(rawValue: head.path)
        guard healthPath != nil || head.path == "/openapi.json" else {
            return Problem(.notFound, "no endpoint has this path; /openapi.json lists them").reply(requestID: head.id)
        }
        let allowed = ["GET", "HEAD"]
        guard allowed.contains(head.method) else { return replyToOtherMethod(head, allowed: allowed) }

        guard let healthPath else { return Reply(200, bytes: openAPIDocument, contentType: "application/json") }
        return await health.reply(to: healthPath)
    }

    /// Responds to a method that the path does not support. That includes the `OPTIONS` of a CORS preflight.
    private func replyToOtherMethod(_ head: RequestHead, allowed: [String]) -> Reply {
        let methods = allowed.joined(separator: ", ")
        if let preflight = crossOrigin.preflight(head, methods: methods) { return preflight }
        var reply = Problem(.methodNotAllowed, "this path supports \(methods)").reply(requestID: head.id)
        reply.headers.append(("Allow", methods))
        return reply
    }

    private func call(_ endpoint: Endpoint, pathArguments: [String: Substring], for exchange: Exchange) async -> Reply {
        let head = exchange.head
        let start = MonotonicTime.now
        var authenticated: GatewayClient?
        let reply: Reply
        do {
            let client = try await gateway.access.authenticate(head)
            authenticated = client
            let request = GatewayRequest(
                gateway: gateway,
                head: head,
                client: client,
                parameters: try endpoint.values(path: pathArguments, query: exchange.query, head: head),
                body: try await readBody(of: exchange, schema: endpoint.body, client: client),
                waits: exchange.waits
            )
            // A request that sends tasks is counted by the script that records them.
            if endpoint.id != TaskEndpoints.createID { try await gateway.limits.admitRequest(by: client) }
            reply = try await endpoint.handler(request)
        } catch {
            let problem = report(error, in: head)
            if Self.denialStatuses.contains(problem.kind.status) {
                gateway.access.noteDenial(problem, of: head, client: authenticated)
            }
            reply = problem.reply(requestID: head.id)
        }

        health.count(endpoint.id, status: reply.status, client: authenticated?.name, since: start)
        gateway.context.logger.debug(
            "gateway: \(endpoint.id) \(reply.status) client=\(authenticated?.name ?? "-") id=\(head.id)"
        )
        return reply
    }

    private func readBody(of exchange: Exchange, schema: Schema?, client: GatewayClient) async throws -> CeleryValue {
        guard let schema else { return .null }
        let bytes = try await exchange.body(limit: client.maxBodyBytes)
        return try RequestBody.parse(
            bytes,
            type: exchange.head.header("Content-Type"),
            schema,
            maxDepth: client.maxDepth
        )
    }

    /// Logs what the client is not told about an error, and returns the response to it.
    @discardableResult
    private func report(_ error: any Error, in head: RequestHead) -> Problem {
        if let problem = Problem(converting: error) { return problem }
        if error is CancellationError { return Problem(.unavailable, "the request was interrupted; try again") }
        if let problem = Problem(outage: error) {
            gateway.context.celery.troubles.note("gateway: answering a request", error, isBypassed: true)
            return problem
        }
        gateway.context.logger.error("gateway: request \(head.id) failed: \(error)")
        return Problem(.internalError, "the gateway's log has the reason under the ID of this request")
    }
}
