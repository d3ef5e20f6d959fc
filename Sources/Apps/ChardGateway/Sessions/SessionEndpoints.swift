import CeleryWorker
import Foundation

/// The endpoints below `/v1/sessions`, for the sessions whose IDs match the client's patterns. Tasks read and write the
/// same sessions.
enum SessionEndpoints {
    static let all = [create, get, put, delete, events]

    private static let maxTTLSeconds = 365 * 86_400
    private static let idSchema = Schema.string(length: 1...200)
    private static let id = Parameter.path("id", "The ID of the session.", idSchema)
    private static let conditions = [
        Parameter.header("If-Match", "Applies the request only to one of these versions, or with `*` to any."),
        Parameter.header(
            "If-None-Match",
            "Applies the request to none of these versions, or with `*` only if there is no session."
        ),
    ]
    private static let content: [Schema.Property] = [
        .required("value", .any, "The data."),
        .optional(
            "ttl",
            .integer(1...maxTTLSeconds),
            "Seconds until it expires. Default and maximum: `state.session_ttl`."
        ),
    ]
    private static let schema = Schema.named(
        "Session",
        "State that the tasks of one conversation or user share.",
        .object([
            .required("id", .string(), "The ID of the session."),
            .required("version", .integer(), "Increases with every change. It is also the `ETag`."),
            .required("value", .any, "The data."),
        ])
    )
    fileprivate static let missing = Problem(.notFound, "the session does not exist, or it has expired")
    private static let mismatch = Problem(
        .versionMismatch,
        "the session does not meet If-Match or If-None-Match; read it again"
    )

    private static let create = Endpoint(
        .post,
        "/v1/sessions",
        id: "create_session",
        summary: "Create a session",
        body: .named(
            "SessionRequest",
            "A session to create.",
            .object([.required("id", idSchema, "An ID that matches the client's `sessions`.")] + content)
        ),
        responses: [.init(201, "The session.", schema)],
        problems: [.conflict, .notFound]
    ) { request in
        let id = request.body["id"]?.stringValue ?? ""
        let value = request.body["value"] ?? .null
        let ttl = try expiry(request)
        let version = try await withStore(session: id, of: request) { try await $0.create(id, value, ttl: ttl) }
        var reply = Self.reply(201, id: id, version: version, value: value)
        reply.headers.append(("Location", "/v1/sessions/\(pathSegment(id))"))
        return reply
    }

    private static let get = Endpoint(
        .get,
        "/v1/sessions/{id}",
        id: "get_session",
        summary: "Get a session",
        parameters: [id] + conditions,
        responses: [.init(200, "The session.", schema), .init(304, "The session has a version in `If-None-Match`.")],
        problems: [.versionMismatch]
    ) { request in
        let conditions = try Preconditions(request.head.headers)
        guard let session = try await read(request) else { throw missing }
        guard conditions.matches(session.version) else { throw mismatch }
        if conditions.excludes(session.version) {
            var reply = Reply(304)
            reply.headers = [("ETag", entityTag(of: session.version))]
            return reply
        }
        return reply(200, id: request["id"], version: session.version, value: session.value)
    }

    private static let put = Endpoint(
        .put,
        "/v1/sessions/{id}",
        id: "put_session",
        summary: "Create or replace a session, and restart its time to live",
        parameters: [id] + conditions,
        body: .named("SessionContent", "The new content of a session.", .object(content)),
        responses: [.init(200, "The session.", schema)],
        problems: [.versionMismatch]
    ) { request in
        let id = request["id"]
        let value = request.body["value"] ?? .null
        let conditions = try Preconditions(request.head.headers)
        let ttl = try expiry(request)
        let version = try await withStore(session: id, of: request) { store in
            if conditions.isEmpty { return try await store.write(id, value, ttl: ttl) }
            return try await withCurrentVersion(id, in: store) { version in
                guard conditions.allowChange(of: version) else { throw mismatch }
                guard let version else { return try await store.create(id, value, ttl: ttl) }
                return try await store.write(id, value, ifVersion: version, ttl: ttl)
            }
        }
        return reply(200, id: id, version: version, value: value)
    }

    private static let delete = Endpoint(
        .delete,
        "/v1/sessions/{id}",
        id: "delete_session",
        summary: "Delete a session",
        parameters: [id] + conditions,
        responses: [.init(204, "The session is deleted.")],
        problems: [.versionMismatch]
    ) { request in
        let id = request["id"]
        let conditions = try Preconditions(request.head.headers)
        let existed = try await withStore(session: id, of: request) { store in
            if conditions.isEmpty { return try await store.delete(id) }
            return try await withCurrentVersion(id, in: store) { version in
                guard let version else { return false }
                guard conditions.allowChange(of: version) else { throw mismatch }
                return try await store.delete(id, ifVersion: version)
            }
        }
        guard existed else { throw missing }
        return Reply(204)
    }

    private static let events = Endpoint(
        .get,
        "/v1/sessions/{id}/events",
        id: "stream_session_events",
        summary: "Stream the changes of a session until it is deleted",
        parameters: [id, .header("Last-Event-ID", "The ID of the last event that the client has received.")],
        responses: [
            .init(
                200,
                "`state` events, each with the whole session, and finally `deleted`.",
                .string(),
                contentType: "text/event-stream"
            )
        ]
    ) { request in
        guard try await read(request) != nil else { throw missing }
        return Reply(events: { try await stream(request, to: $0) })
    }

    private static func stream(_ request: GatewayRequest, to stream: EventStream) async throws {
        let id = request["id"]
        // The watch starts before the first read, so that no change falls in between.
        let watch = try await withStore(session: id, of: request) { try await $0.watch(id) }
        defer { watch.cancel() }

        var changes = watch.makeAsyncIterator()
        var sentVersion = Int(request["Last-Event-ID"])
        repeat {
            guard let session = try await read(request) else {
                return try await stream.send("deleted", ["id": .string(id)])
            }
            if session.version != sentVersion {
                let state = resource(id: id, version: session.version, value: session.value)
                try await stream.send("state", state, id: String(session.version))
            }
            sentVersion = session.version
        } while await changes.next() != nil
    }

    private static func read(_ request: GatewayRequest) async throws -> Versioned<CeleryValue>? {
        let id = request["id"]
        return try await withStore(session: id, of: request) { try await $0.read(id, as: CeleryValue.self) }
    }

    /// Checks that the client may use the session, and runs `body` within `gateway.timeout`. This is the only access to
    /// the store, so that no endpoint can skip the client's policy.
    private static func withStore<Value: Sendable>(
        session id: String,
        of request: GatewayRequest,
        _ body: @escaping @Sendable (DocumentStore) async throws -> Value
    ) async throws -> Value {
        try request.client.policy.authorize(session: id)
        let sessions = request.gateway.environments.base(client: request.client.name).celery.sessions
        let context = request.gateway.context
        return try await withDeadline(context.settings.timeout, "Redis", clock: context.clock) {
            try await body(sessions)
        }
    }

    /// The time to live that the request's body asks for.
    private static func expiry(_ request: GatewayRequest) throws(Problem) -> Expiry {
        guard let seconds = request.body["ttl"]?.doubleValue else { return .default }
        let limit = request.gateway.environments.base(client: request.client.name).celery.configuration.state.sessionTTL
        if let limit, .seconds(seconds) > limit {
            throw Problem(
                .invalid,
                "ttl must be at most \(Int(limit / .seconds(1))) (state.session_ttl)",
                pointer: "/ttl"
            )
        }
        return .after(.seconds(seconds))
    }

    /// Calls `change` with the current version, and again if another writer gets in between.
    private static func withCurrentVersion<Value>(
        _ id: String,
        in store: DocumentStore,
        _ change: (Int?) async throws -> Value
    ) async throws -> Value {
        while true {
            let version = try await store.read(id, as: CeleryValue.self)?.version
            do {
                return try await change(version)
            } catch let error as SharedStateError {
                guard [.conflict, .exists, .missing].contains(error.kind) else { throw error }
                try Task.checkCancellation()
            }
        }
    }

    private static func resource(id: String, version: Int, value: CeleryValue) -> CeleryValue {
        ["id": .string(id), "version": .int(version), "value": value]
    }

    private static func reply(_ status: Int, id: String, version: Int, value: CeleryValue) -> Reply {
        var reply = Reply(status, resource(id: id, version: version, value: value))
        reply.headers.append(("ETag", entityTag(of: version)))
        return reply
    }

    private static func entityTag(of version: Int) -> String { "\"\(version)\"" }

    private static func pathSegment(_ id: String) -> String {
        id.addingPercentEncoding(withAllowedCharacters: .urlPathAllowed.subtracting(["/"])) ?? ""
    }
}

extension Problem.Kind {
    static let versionMismatch = Self(412, "version-mismatch", "The resource does not meet If-Match or If-None-Match")
}

/// The error's own text names Redis keys and servers, which clients must not see.
extension SharedStateError: ProblemConvertible {
    var problem: Problem {
        switch kind {
        case .invalidName: Problem(.invalid, "a session ID has at most 512 bytes, and no braces or control characters")
        case .invalidValue: Problem(.invalid, "the value cannot be stored as JSON")
        case .exists: Problem(.conflict, "the session already exists; replace it with PUT, or use another ID")
        case .missing, .noSession: SessionEndpoints.missing
        case .conflict: Problem(.versionMismatch, "the session has changed; read it again")
        case .tooLarge: Problem(.tooLarge, "the value is too large for a session")
        case .wrongData: Problem(.internalError, "the session's data is not JSON; delete the session")
        case .unavailable, .staleOwner, .notConfigured:
            Problem(.unavailable, "Redis is unavailable; try again later", retryAfter: .seconds(1))
        }
    }
}
