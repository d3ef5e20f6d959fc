/// Implements CORS, which lets web pages of the allowed origins call the gateway.
///
/// Credentials are bearer tokens and never cookies, so `Access-Control-Allow-Credentials` is not sent.
struct CrossOrigin: Sendable {
    private static let allowedHeaders =
        "Authorization, Content-Type, Idempotency-Key, If-Match, If-None-Match, Last-Event-ID, Prefer, "
        + "X-Request-ID, traceparent, tracestate"

    /// The allowed origins in lower case, or `*`.
    let origins: [String]

    static func isValid(_ origin: String) -> Bool {
        origin == "*" || origin.wholeMatch(of: /[A-Za-z][A-Za-z0-9+.\-]*:\/\/[A-Za-z0-9._:\[\]\-]+/) != nil
    }

    /// The response to a preflight request, or nil for any other request.
    func preflight(_ head: RequestHead, methods: String) -> Reply? {
        guard head.method == "OPTIONS", head.header("Origin") != nil,
            head.header("Access-Control-Request-Method") != nil
        else { return nil }
        guard allowedOrigin(of: head) != nil else {
            return Problem(.forbidden, "the origin is not in gateway.cors_origins").reply(requestID: head.id)
        }

        var reply = Reply(204)
        reply.headers = [
            ("Access-Control-Allow-Methods", methods),
            ("Access-Control-Allow-Headers", Self.allowedHeaders),
            ("Access-Control-Max-Age", "7200"),
        ]
        return reply
    }

    func addHeaders(to reply: inout Reply, for head: RequestHead) {
        guard !origins.isEmpty else { return }
        reply.headers.append(("Vary", "Origin"))
        guard let origin = allowedOrigin(of: head) else { return }
        reply.headers += [
            ("Access-Control-Allow-Origin", origin),
            ("Access-Control-Expose-Headers", "ETag, Idempotent-Replayed, Location, Retry-After, X-Request-ID"),
        ]
    }

    private func allowedOrigin(of head: RequestHead) -> String? {
        guard let origin = head.header("Origin")?.lowercased() else { return nil }
        return origins.first { $0 == origin || $0 == "*" }
    }
}
