import CeleryWorker
import NIOHTTP1

/// An authenticated request whose parameters and body match the endpoint's declaration.
///
/// Like the other values that a request passes around, it is a class: each copy of a large struct would stay in the async
/// frames of a waiting request.
final class GatewayRequest: Sendable {
    /// The limit of the W3C's Trace Context. A longer `tracestate` is not passed on.
    private static let maxTraceStateBytes = 512

    let gateway: Gateway
    let head: RequestHead
    let client: GatewayClient
    /// The declared parameters that are present, by name, with the types of their schemas.
    let parameters: [String: CeleryValue]
    /// The validated JSON body, or null if the endpoint takes none.
    let body: CeleryValue
    let waits: Waits

    init(
        gateway: Gateway,
        head: RequestHead,
        client: GatewayClient,
        parameters: [String: CeleryValue],
        body: CeleryValue,
        waits: Waits
    ) {
        self.gateway = gateway
        self.head = head
        self.client = client
        self.parameters = parameters
        self.body = body
        self.waits = waits
    }

    /// Runs `body` in a task of its own if the request may wait afterwards. A task keeps the memory of its deepest call
    /// until it ends.
    func beforeWaiting<Value: Sendable>(_ body: @escaping @Sendable () async throws -> Value) async throws -> Value {
        guard parameters[Parameter.prefer.name] != nil else { return try await body() }
        return try await Task(executorPreference: waits.executor, operation: body).value
    }

    /// The value of a string parameter, or an empty string if it is absent.
    subscript(name: String) -> String { parameters[name]?.stringValue ?? "" }

    var idempotencyKey: String? { parameters[Parameter.idempotencyKey.name]?.stringValue }

    /// The size of a page.
    var limit: Int { parameters[Parameter.limit.name]?.intValue ?? 50 }

    /// The `next` of the previous `Reply.page`. A handler throws `Cursor.invalid` if that is not one of its positions.
    var cursor: String? {
        get throws { try parameters[Parameter.cursor.name]?.stringValue.map(Cursor.decode) }
    }

    /// The time of `Prefer: wait`, at most `gateway.max_wait`.
    var wait: Duration? {
        guard parameters[Parameter.prefer.name] != nil else { return nil }
        return Preference.wait(in: head.headers["Prefer"]).map { min($0, gateway.context.settings.maxWait) }
    }

    /// Runs `body` for at most the time of `Prefer: wait`.
    ///
    /// - Returns: Nil if the client does not want to wait, the time is up, the client has left or the gateway shuts down.
    func waiting<Value: Sendable>(_ body: @escaping @Sendable () async throws -> Value) async throws -> Value? {
        guard let wait else { return nil }
        return try await waits.run(for: wait, of: head, access: gateway.access, body)
    }

    /// The headers that link a task to this request: its ID, its client and its trace.
    var taskHeaders: [(name: String, value: String)] {
        var headers = [("chard_request_id", head.id), ("chard_client", client.name)]
        if let parent = head.header("traceparent"), TraceParent.isValid(parent) {
            headers.append(("traceparent", parent))
            if let state = head.header("tracestate"), state.utf8.count <= Self.maxTraceStateBytes {
                headers.append(("tracestate", state))
            }
        }
        return headers
    }
}
