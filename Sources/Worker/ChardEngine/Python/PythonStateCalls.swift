import CeleryProtocol
import ChardIO
import ChardRedis
import ChardState
import OrderedCollections

/// Serves a Python task's calls for sessions and agent states, so that it has the guarantees of ``TaskSession``.
///
/// `python/chard_worker/state/through_worker.py` is the other side. Times are in milliseconds, with 0 for no limit.
struct PythonStateCalls {
    let context: TaskContext

    private enum Action: String {
        case settings, read, write, delete, expire
        case isApplied = "is_applied"
        case otherWrite = "other_write"
        case stopComparing = "stop_comparing"
    }

    private enum Kind: String { case session, agent }

    func perform(_ call: CallFields) async throws -> CeleryValue {
        let action: Action = try call.choice("action")
        if action == .settings { return try settings() }
        let (id, kind): (String, Kind) = (try call.text("document"), try call.choice("kind"))
        var document = kind == .agent ? context.agentState(id) : context.session(id)
        if action == .read {
            guard let stored = try await document.read(as: StoredJSON.self, fresh: call.flag("fresh")) else {
                return .null
            }
            let json = try PythonCalls.json(stored.value.bytes, of: "the value of \(id)")
            return ["value": .string(json), "version": .int(stored.version)]
        }
        let operation = try call.optional("operation") { $0.stringValue.flatMap(WriteNumbers.Operation.init) }
        document.origin = (operation, try call.text("within"))
        if action == .otherWrite {
            let own: WriteNumbers.Operation = try call.choice("operation")
            let other = try await document.using { try await document.otherWrite(before: own, $0) }
            guard let other else { return .null }
            return .array([.string(other.operation.rawValue), .bool(other.isFollowed)])
        }
        if action == .stopComparing {
            try await document.using { document.stopComparing($0) }
            return .null
        }
        let step = try call.text("step")
        if action == .isApplied { return .bool(try await document.isApplied(step: step)) }
        let (ttl, condition) = (
            try call.optional("ttl", Self.expiry) ?? .default, try call.required("expected", Self.condition)
        )
        var version: Int?
        if case .version(let expected) = condition { version = expected }
        if action == .delete { return try await document.delete(ifVersion: version, step: step) ? 1 : 0 }
        if action == .expire { return try await document.expire(ttl, step: step) ? 1 : 0 }
        // Python has checked it.
        let value = StoredJSON(Array(try call.text("json").utf8))
        if condition == .absent { return .int(try await document.create(value, ttl: ttl, step: step)) }
        return .int(try await document.write(value, ifVersion: version, ttl: ttl, step: step))
    }

    private static func expiry(_ value: CeleryValue) -> Expiry? {
        value.intValue.map { $0 == 0 ? .never : .after(.milliseconds($0)) }
    }

    private static func condition(_ value: CeleryValue) -> TaskWrite.Condition? {
        switch value {
        case .string("any"): TaskWrite.Condition.any
        case .string("none"): TaskWrite.Condition.absent
        case .int(let version): TaskWrite.Condition.version(version)
        default: nil
        }
    }

    /// What Python raises for an error.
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

    /// A message that was acknowledged early cannot be requeued, so its task fails.
    func requeues(after error: SharedStateError) -> Bool {
        error.kind == .staleOwner && context.run.known.rules.delivery != .atMostOnce
    }

    /// For what Python does on its own connection: watching, weights and metrics.
    private func settings() throws -> CeleryValue {
        let celery = context.services.celery
        let settings = context.services.configuration.state
        guard let url = celery.stateStore?.url else {
            throw SharedStateError(.notConfigured, "shared state needs Redis; set state.url in queues.yaml")
        }
        let backend = celery.configuration.resultBackend
        let ownPrefix: CeleryValue = settings.ownPrefix.map(CeleryValue.string) ?? .null
        return [
            "url": .string(Self.text(of: url)), "key_prefix": .string(backend.keyPrefix),
            "environment_prefix": .string(backend.environmentPrefix), "own_prefix": ownPrefix,
            "session_ttl": .int(settings.sessionTTL.map { Int($0.secondsValue * 1000) } ?? 0),
            "compress_above": .int(settings.compressAbove),
        ]
    }

    /// The whole URL. It contains passwords, so it must not be logged.
    static func text(of url: RedisURL) -> String {
        var query = [("username", url.user), ("password", url.password)]
        if let tls = url.tls {
            query += [
                ("ssl_cert_reqs", tls.verifiesPeer ? "required" : "none"),
                ("ssl_check_hostname", "\(tls.verifiesHostname)"),
                ("ssl_ca_certs", tls.authorityPath), ("ssl_ca_data", tls.authorityText),
                ("ssl_certfile", tls.certificatePath),
                ("ssl_keyfile", tls.keyPath), ("ssl_min_version", tls.minimumVersion == .v1_3 ? "1.3" : nil),
            ]
        }
        if case .sentinel(let sentinels) = url.endpoint {
            query += [
                ("sentinel_username", sentinels.user), ("sentinel_password", sentinels.password),
                ("sentinel_ssl", "\(sentinels.tls != nil)"),
            ]
        }
        var bare = url
        bare.user = nil
        bare.password = nil
        return query.reduce(bare.description) { text, parameter in
            guard let value = parameter.1 else { return text }
            return "\(text)\(text.contains("?") ? "&" : "?")\(parameter.0)=\(URLParts.encode(value))"
        }
    }
}
