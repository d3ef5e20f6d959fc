import CeleryWorker
import ChardIO
import ChardWeb

/// The life of a request: route, authenticate, apply limits, validate, handle, respond.
final class Responder: Sendable {
    private let gateway: Gateway
    private let health: GatewayHealth
    private let routes = Routes(Endpoints.all)
    private let crossOrigin: CrossOrigin
    private let document = StrictJSON.bytes(OpenAPI.document())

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
        do { try await exchange.send(reply, access: gateway.access) } catch { _ = problem(for: error, head) }
    }

    private func reply(to exchange: Exchange) async -> Reply {
        let head = exchange.head
        var allowed = ["GET", "HEAD"]
        switch routes.match(head.method, head.path) {
        case .endpoint(let endpoint, let arguments): return await call(endpoint, arguments, exchange)
        case .otherMethods(let methods): allowed = methods
        case .nothing:
            let probe = HealthAnswer.Path(rawValue: head.path)
            guard probe != nil || head.path == "/openapi.json" else {
                return Problem(.notFound, "no endpoint has this path; /openapi.json lists them").reply(
                    requestID: head.id
                )
            }
            guard allowed.contains(head.method) else { break }
            guard let probe else { return Reply(200, bytes: document, contentType: "application/json") }
            return await health.reply(to: probe)
        }
        let methods = allowed.joined(separator: ", ")
        if let preflight = crossOrigin.preflight(head, methods: methods) { return preflight }
        var reply = Problem(.methodNotAllowed, "this path supports \(methods)").reply(requestID: head.id)
        reply.headers.append(("Allow", methods))
        return reply
    }

    private func call(_ endpoint: Endpoint, _ arguments: [String: Substring], _ exchange: Exchange) async -> Reply {
        let head = exchange.head
        let start = MonotonicTime.now
        var known: GatewayClient?
        let reply: Reply
        do {
            let client = try await gateway.access.authenticate(head)
            known = client
            let request = GatewayRequest(
                gateway: gateway,
                head: head,
                client: client,
                parameters: try endpoint.values(path: arguments, query: exchange.query, head: head),
                body: try await body(of: exchange, endpoint.body, client),
                waits: exchange.waits
            )
            // Sending tasks is counted in the script that records them.
            if endpoint.id != TaskEndpoints.createID { try await gateway.limits.admit(request, to: endpoint) }
            reply = try await endpoint.handler(request)
        } catch {
            let problem = problem(for: error, head)
            if [401, 403, 413, 429].contains(problem.kind.status) {
                gateway.access.noteDenial(problem, of: head, client: known)
            }
            reply = problem.reply(requestID: head.id)
        }
        health.count(endpoint.id, status: reply.status, client: known?.name, since: start)
        gateway.context.logger.debug(
            "gateway: \(endpoint.id) \(reply.status) client=\(known?.name ?? "-") id=\(head.id)"
        )
        return reply
    }

    private func body(of exchange: Exchange, _ schema: Schema?, _ client: GatewayClient) async throws -> CeleryValue {
        guard let schema else { return .null }
        let bytes = try await exchange.body(limit: client.maxBodyBytes)
        return try RequestBody.parse(
            bytes,
            type: exchange.head.header("Content-Type"),
            schema,
            maxDepth: client.maxDepth
        )
    }

    /// Logs the details that the response omits.
    private func problem(for error: any Error, _ head: RequestHead) -> Problem {
        if let problem = error as? Problem ?? (error as? any ProblemConvertible)?.problem { return problem }
        if error is CancellationError { return Problem(.unavailable, "the request was interrupted; try again") }
        if let problem = Problem(outage: error) {
            gateway.context.celery.troubles.note("gateway: answering a request", error, isBypassed: true)
            return problem
        }
        gateway.context.logger.error("gateway: request \(head.id) failed: \(error)")
        return Problem(.internalError, "the gateway's log has the reason under the ID of this request")
    }
}
