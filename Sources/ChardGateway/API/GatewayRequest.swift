import CeleryWorker
import NIOCore
import NIOHTTP1

/// A request before its client is known.
struct RequestHead: Sendable {
    /// The client's `X-Request-ID`, or a new one.
    let id: String
    let method: String
    /// Without the query, and not decoded.
    let path: String
    let headers: HTTPHeaders
    /// The other end of the connection, which may be a proxy.
    let peer: SocketAddress?

    func header(_ name: String) -> String? { headers.first(name: name) }
}

/// An authenticated request whose parameters and body match the endpoint's declaration.
struct GatewayRequest: Sendable {
    let gateway: Gateway
    let head: RequestHead
    let client: GatewayClient
    /// The declared parameters that are present, by name, with the types of their schemas.
    let parameters: [String: CeleryValue]
    /// Null if the endpoint takes no body.
    let body: CeleryValue
    let waits: Waits

    /// A path parameter.
    subscript(name: String) -> String { parameters[name]?.stringValue ?? "" }

    var idempotencyKey: String? { parameters[Parameter.idempotencyKey.name]?.stringValue }

    var limit: Int { parameters[Parameter.limit.name]?.intValue ?? 50 }

    /// The `next` of the previous `Reply.page`. Throw `Cursor.invalid` if it is not a position.
    var cursor: String? {
        get throws { try parameters[Parameter.cursor.name]?.stringValue.map(Cursor.decode) }
    }

    /// The time of `Prefer: wait`, at most `gateway.max_wait`.
    var wait: Duration? {
        guard parameters[Parameter.prefer.name] != nil else { return nil }
        return Preference.wait(in: head.headers["Prefer"]).map { min($0, gateway.site.settings.maxWait) }
    }

    /// Runs `body` for at most the time of `Prefer: wait`.
    ///
    /// - Returns: Nil if the client does not want to wait, the time is up, the client has left or the gateway shuts down.
    func waiting<Value: Sendable>(_ body: @escaping @Sendable () async throws -> Value) async throws -> Value? {
        guard let wait else { return nil }
        return try await waits.run(for: wait, body)
    }

    /// The headers that link a task to this request: its ID, its client and its trace.
    var taskHeaders: [(name: String, value: String)] {
        var headers = [("chard_request_id", head.id), ("chard_client", client.name)]
        if let parent = head.header("traceparent"), TraceParent.isValid(parent) {
            headers.append(("traceparent", parent))
            if let state = head.header("tracestate"), state.utf8.count <= 512 { headers.append(("tracestate", state)) }
        }
        return headers
    }
}
