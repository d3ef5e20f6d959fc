import CeleryProtocol
import ChardIO
import ChardRedis
import ChardState
import OrderedCollections

/// Serves a Python task's calls for sessions and agent states, so that it has the guarantees of ``TaskSession``.
///
/// The caller is `python/chard_worker/state/through_worker.py`. Times are in milliseconds, with 0 for no limit.
struct PythonStateCalls {
    let context: TaskContext

    private enum Action: String {
        case settings, read, write, delete, expire
        case isApplied = "is_applied"
        case otherWrite = "other_write"
        case stopComparing = "stop_comparing"
    }

    private enum Kind: String {
        case session, agent
    }

    /// The arguments that the calls which change a document have in common.
    private struct Change {
        let step: String
        let ttl: Expiry
        let condition: TaskWrite.Condition

        init(_ call: CallFields) throws {
            step = try call.text("step")
            ttl = try call.optional("ttl", PythonStateCalls.expiry) ?? .default
            condition = try call.required("expected", PythonStateCalls.condition)
        }

        /// The version that the document must have, if the condition names one.
        var expectedVersion: Int? {
            guard case .version(let version) = condition else { return nil }
            return version
        }
    }

    /// Performs the call's action, and returns the value of its reply.
    func perform(_ call: CallFields) async throws -> CeleryValue {
        let action: Action = try call.choice("action")
        switch action {
        case .settings: return try settings()
        case .read: return try await read(call)
        case .write: return try await write(call)
        case .delete: return try await delete(call)
        case .expire: return try await expire(call)
        case .isApplied: return try await isApplied(call)
        case .otherWrite: return try await otherWrite(call)
        case .stopComparing: return try await stopComparing(call)
        }
    }

    // MARK: Actions

    /// Replies with the document's JSON and version, or with null if it does not exist.
    private func read(_ call: CallFields) async throws -> CeleryValue {
        let id = try call.text("document")
        let document = try document(in: call)
        guard let stored = try await document.read(as: StoredJSON.self, fresh: call.flag("fresh")) else {
            return .null
        }
        let json = try PythonCalls.json(stored.value.bytes, of: "the value of \(id)")
        return ["value": .string(json), "version": .int(stored.version)]
    }

    /// Replies with the document's new version.
    private func write(_ call: CallFields) async throws -> CeleryValue {
        let document = try documentWithOrigin(in: call)
        let change = try Change(call)
        // Python's encoder has produced the JSON, so it is stored without being parsed.
        let value = StoredJSON(Array(try call.text("json").utf8))

        if change.condition == .absent {
            return .int(try await document.create(value, ttl: change.ttl, step: change.step))
        }
        let version = try await document.write(
            value,
            ifVersion: change.expectedVersion,
            ttl: change.ttl,
            step: change.step
        )
        return .int(version)
    }

    /// Replies with 1 if the document existed, and 0 otherwise.
    private func delete(_ call: CallFields) async throws -> CeleryValue {
        let document = try documentWithOrigin(in: call)
        let change = try Change(call)
        let existed = try await document.delete(ifVersion: change.expectedVersion, step: change.step)
        return existed ? 1 : 0
    }

    /// Replies with 1 if the document exists, and 0 otherwise.
    private func expire(_ call: CallFields) async throws -> CeleryValue {
        let document = try documentWithOrigin(in: call)
        let change = try Change(call)
        let exists = try await document.expire(change.ttl, step: change.step)
        return exists ? 1 : 0
    }

    private func isApplied(_ call: CallFields) async throws -> CeleryValue {
        let document = try documentWithOrigin(in: call)
        return .bool(try await document.isApplied(step: call.text("step")))
    }

    /// Replies with the different write that an earlier run made at this point, or with null if there is none.
    private func otherWrite(_ call: CallFields) async throws -> CeleryValue {
        let document = try documentWithOrigin(in: call)
        let operation: WriteNumbers.Operation = try call.choice("operation")
        let other = try await document.using { try await document.otherWrite(before: operation, $0) }
        guard let other else { return .null }
        return .array([.string(other.operation.rawValue), .bool(other.isFollowed)])
    }

    private func stopComparing(_ call: CallFields) async throws -> CeleryValue {
        let document = try documentWithOrigin(in: call)
        try await document.using { document.stopComparing($0) }
        return .null
    }

    // MARK: Arguments

    /// The session or agent state that a call names.
    private func document(in call: CallFields) throws -> TaskSession {
        let id = try call.text("document")
        let kind: Kind = try call.choice("kind")
        switch kind {
        case .session: return context.session(id)
        case .agent: return context.agentState(id)
        }
    }

    /// The document of a call, with the Python operation and the scope that its writes are named after.
    private func documentWithOrigin(in call: CallFields) throws -> TaskSession {
        var document = try document(in: call)
        let operation = try call.optional("operation") { $0.stringValue.flatMap(WriteNumbers.Operation.init) }
        document.origin = (operation, try call.text("within"))
        return document
    }

    private static func expiry(_ value: CeleryValue) -> Expiry? {
        guard let milliseconds = value.intValue else { return nil }
        return milliseconds == 0 ? .never : .after(.milliseconds(milliseconds))
    }

    private static func condition(_ value: CeleryValue) -> TaskWrite.Condition? {
        switch value {
        case .string("any"): TaskWrite.Condition.any
        case .string("none"): TaskWrite.Condition.absent
        case .int(let version): TaskWrite.Condition.version(version)
        default: nil
        }
    }

    // MARK: Errors

    /// The name from which Python chooses the exception to raise for an error.
    func kind(of error: SharedStateError) -> String {
        switch error.kind {
        case .exists: "exists"
        case .missing: "missing"
        case .conflict: "conflict"
        case .unavailable: "unavailable"
        case .invalidName, .invalidValue, .tooLarge: "invalid"
        case .notConfigured, .wrongData, .noSession: "failed"
        case .staleOwner: requeues(after: error) ? "stale_owner" : "failed"
        }
    }

    /// Whether the task's message is requeued because another worker has taken over its session. A message that was
    /// acknowledged early cannot be requeued, so its task fails instead.
    func requeues(after error: SharedStateError) -> Bool {
        error.kind == .staleOwner && context.run.known.rules.delivery != .atMostOnce
    }

    // MARK: Settings

    /// The settings for Python's own connection to Redis, which it uses for watching, weights and metrics.
    private func settings() throws -> CeleryValue {
        let celery = context.services.celery
        let settings = context.services.configuration.state
        guard let url = celery.stateStore?.url else {
            throw SharedStateError(.notConfigured, "shared state needs Redis; set state.url in queues.yaml")
        }
        let backend = celery.configuration.resultBackend
        let ownPrefix: CeleryValue = settings.ownPrefix.map(CeleryValue.string) ?? .null
        return [
            "url": .string(Self.text(of: url)),
            "key_prefix": .string(backend.keyPrefix),
            "environment_prefix": .string(backend.environmentPrefix),
            "own_prefix": ownPrefix,
            "session_ttl": .int(settings.sessionTTL.map { Int($0.secondsValue * 1000) } ?? 0),
            "compress_above": .int(settings.compressAbove),
        ]
    }

    /// The URL with its credentials and TLS options in the query. It contains passwords, so it must not be logged.
    static func text(of url: RedisURL) -> String {
        var withoutCredentials = url
        withoutCredentials.user = nil
        withoutCredentials.password = nil
        var text = withoutCredentials.description

        func append(_ name: String, _ value: String?) {
            guard let value else { return }
            let separator = text.contains("?") ? "&" : "?"
            text += "\(separator)\(name)=\(URLParts.encode(value))"
        }

        append("username", url.user)
        append("password", url.password)
        if let tls = url.tls {
            append("ssl_cert_reqs", tls.verifiesPeer ? "required" : "none")
            append("ssl_check_hostname", "\(tls.verifiesHostname)")
            append("ssl_ca_certs", tls.authorityPath)
            append("ssl_ca_data", tls.authorityText)
            append("ssl_certfile", tls.certificatePath)
            append("ssl_keyfile", tls.keyPath)
            append("ssl_min_version", tls.minimumVersion == .v1_3 ? "1.3" : nil)
        }
        if case .sentinel(let sentinels) = url.endpoint {
            append("sentinel_username", sentinels.user)
            append("sentinel_password", sentinels.password)
            append("sentinel_ssl", "\(sentinels.tls != nil)")
        }
        return text
    }
}
