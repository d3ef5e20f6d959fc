import CeleryWorker

/// An error response (RFC 9457). Handlers throw it.
struct Problem: Error, Sendable {
    /// A class of errors, which the OpenAPI document lists for each endpoint.
    struct Kind: Sendable, Hashable {
        let status: Int
        /// The name that programs test for. It never changes.
        let code: String
        let title: String

        init(_ status: Int, _ code: String, _ title: String) {
            self.status = status
            self.code = code
            self.title = title
        }
    }

    let kind: Kind
    /// What failed, why, and how to fix it. The client reads it, so it names no server.
    let detail: String
    let retryAfter: Duration?
    /// The part of the body that is wrong, as a JSON pointer.
    var pointer: String?

    init(_ kind: Kind, _ detail: String, retryAfter: Duration? = nil, pointer: String? = nil) {
        self.kind = kind
        self.detail = detail
        self.retryAfter = retryAfter
        self.pointer = pointer
    }

    static let schema = Schema.named(
        "Problem",
        "An error, as RFC 9457 specifies.",
        .object([
            .required("type", .string(), "A URI that identifies the kind of error."),
            .required("title", .string(), "The kind of error, in words."),
            .required("status", .integer(), "The HTTP status."),
            .required("code", .string(), "The kind of error, for programs. It is the last part of `type`."),
            .required("detail", .string(), "What failed, and how to fix it."),
            .required("request_id", .string(), "The ID of the request."),
            .optional("pointer", .string(), "The part of the request body that is wrong, as a JSON pointer."),
        ])
    )

    func reply(requestID: String) -> Reply {
        var body: CeleryMap = [
            "type": .string("urn:chard:problem:\(kind.code)"),
            "title": .string(kind.title),
            "status": .int(kind.status),
            "code": .string(kind.code),
            "detail": .string(detail),
            "request_id": .string(requestID),
        ]
        if let pointer { body["pointer"] = .string(pointer) }

        var reply = Reply(kind.status, .map(body))
        reply.contentType = "application/problem+json"
        if let retryAfter {
            let seconds = max(1, Int((retryAfter / .seconds(1)).rounded(.up)))
            reply.headers.append(("Retry-After", String(seconds)))
        }
        if kind.status == 401 { reply.headers.append(("WWW-Authenticate", "Bearer")) }
        return reply
    }
}

extension Problem.Kind {
    static let malformed = Self(400, "malformed-request", "The request cannot be parsed")
    static let unauthenticated = Self(401, "unauthenticated", "The credentials are missing or invalid")
    static let forbidden = Self(403, "forbidden", "The client lacks a permission")
    static let notFound = Self(404, "not-found", "The resource does not exist")
    static let methodNotAllowed = Self(405, "method-not-allowed", "The resource does not support the method")
    static let requestTimeout = Self(408, "request-timeout", "The request did not arrive in time")
    static let conflict = Self(409, "conflict", "The state of the resource does not allow the request")
    static let tooLarge = Self(413, "too-large", "The request is too large")
    static let unsupportedMediaType = Self(415, "unsupported-media-type", "The body is not JSON")
    static let invalid = Self(422, "invalid-request", "A value in the request is invalid")
    static let unknownTask = Self(422, "unknown-task", "No worker has registered the task")
    static let keyReused = Self(422, "idempotency-key-reused", "The idempotency key belongs to another request")
    static let rateLimited = Self(429, "rate-limited", "The client has exceeded a limit")
    static let headersTooLarge = Self(431, "headers-too-large", "The request's headers are too large")
    static let internalError = Self(500, "internal-error", "The gateway has failed")
    static let unavailable = Self(503, "unavailable", "A server is unavailable")
}
