import ChardHTTP
import ChardIO
import ChardSettings
import Foundation
import Synchronization

/// A client of RabbitMQ's management API: what AMQP does not tell, and the policies that AMQP can't set.
///
/// Every call is one HTTP request with a time limit, and throws `ManagementError`. It reads and sets; it never deletes.
/// Source: the broker's own page `/api/index.html`.
public struct RabbitMQManagement: Sendable {
    /// Remembers which node has responded last, so that a dead one delays only one call.
    private final class Nodes: Sendable {
        let urls: [ManagementURL]
        let current = Atomic(0)

        init(_ urls: [ManagementURL]) { self.urls = urls }
    }

    private let cluster: Nodes
    /// The node that is asked first.
    public var url: ManagementURL { cluster.urls[cluster.current.load(ordering: .relaxed)] }
    public let timeout: Duration
    /// The largest answer that is read, in bytes.
    private static let maxAnswer = 64 << 20

    public init(url: ManagementURL, timeout: Duration = .seconds(10)) {
        cluster = Nodes([url])
        self.timeout = timeout
    }

    /// A client that asks the next URL if one is unavailable. Nil unless `management.url` is set.
    ///
    /// - Parameter limit: Shortens the settings' timeout.
    package init?(_ settings: ManagementSettings, timeoutAtMost limit: Duration? = nil) {
        guard !settings.urls.isEmpty else { return nil }
        cluster = Nodes(settings.urls)
        timeout = min(settings.timeout, limit ?? settings.timeout)
    }

    public func overview() async throws(ManagementError) -> Overview {
        try await get("overview", attempt: "reading the broker's version")
    }

    /// What makes the broker tell rates over ten seconds. Without it a rate is that between the newest two of its counts,
    /// which are 0 apart most of the time where little happens.
    private static let rates = "msg_rates_age=10&msg_rates_incr=5"

    /// Throws `.notFound` for a virtual host that is not there.
    public func queues(virtualHost: String) async throws(ManagementError) -> [Queue] {
        let columns =
            "name,type,durable,auto_delete,exclusive,arguments,policy,effective_policy_definition,messages,"
            + "messages_ready,messages_unacknowledged,consumers,state,message_bytes,head_message_timestamp,"
            + "messages_dlx,message_stats,node,leader,members,online,slave_nodes,synchronised_slave_nodes"
        return try await get(
            "queues/\(Self.encoded(virtualHost))?columns=\(columns)&\(Self.rates)",
            attempt: "listing the queues of \"\(virtualHost)\""
        )
    }

    /// nil when there is no such queue.
    public func queue(_ name: String, virtualHost: String) async throws(ManagementError) -> Queue? {
        do {
            return try await get(
                "queues/\(Self.encoded(virtualHost))/\(Self.encoded(name))?\(Self.rates)",
                attempt: "reading queue \"\(name)\""
            )
        } catch  where error.code == .notFound {
            return nil
        }
    }

    public func exchanges(virtualHost: String) async throws(ManagementError) -> [Exchange] {
        try await get(
            "exchanges/\(Self.encoded(virtualHost))?columns=name,type,durable",
            attempt: "listing the exchanges of \"\(virtualHost)\""
        )
    }

    /// The type of queues that are declared without one, if the virtual host has such a default.
    package func defaultQueueType(virtualHost: String) async throws(ManagementError) -> String? {
        struct VirtualHost: Decodable {
            var name: String
            var default_queue_type: String?
        }
        let hosts: [VirtualHost] = try await get("vhosts", attempt: "reading the default queue type")
        let type = hosts.first { $0.name == virtualHost }?.default_queue_type
        return type == "undefined" || type == "" ? nil : type
    }

    /// Changes it for the queues to come; needs the tag administrator. RabbitMQ before 3.11.28 takes it and changes nothing.
    package func setDefaultQueueType(_ type: String, virtualHost: String) async throws(ManagementError) {
        /// All that a virtual host says of itself: what is left out is emptied.
        struct Metadata: Codable {
            var description: String?
            var tags: [String]?
            var default_queue_type: String?
        }
        let path = "vhosts/\(Self.encoded(virtualHost))"
        let attempt = "setting the default queue type in \"\(virtualHost)\""
        var metadata: Metadata = try await get(path, attempt: attempt)
        metadata.default_queue_type = type
        try await put(metadata, path, attempt: attempt)
    }

    /// The names of the virtual hosts that the user may see.
    package func virtualHosts() async throws(ManagementError) -> [String] {
        struct VirtualHost: Decodable {
            var name: String
        }
        let hosts: [VirtualHost] = try await get("vhosts", attempt: "listing the virtual hosts")
        return hosts.map(\.name)
    }

    /// Creates a virtual host, which needs the tag administrator. The user gets the same permissions as in `model`, or
    /// all permissions if it has none there.
    package func createVirtualHost(_ name: String, for user: String, like model: String) async throws(ManagementError) {
        struct Permissions: Codable {
            var vhost: String?
            var configure = ".*"
            var write = ".*"
            var read = ".*"
        }
        let existing: [Permissions] = try await get(
            "users/\(Self.encoded(user))/permissions",
            attempt: "reading the permissions of \"\(user)\" to create the virtual host \"\(name)\""
        )
        var permissions = existing.first { $0.vhost == model } ?? Permissions()
        permissions.vhost = nil
        try await put([String: String](), "vhosts/\(Self.encoded(name))", attempt: "creating the virtual host \"\(name)\"")
        try await put(
            permissions,
            "permissions/\(Self.encoded(name))/\(Self.encoded(user))",
            attempt: "granting \"\(user)\" access to the virtual host \"\(name)\""
        )
    }

    public func bindings(virtualHost: String) async throws(ManagementError) -> [Binding] {
        try await get("bindings/\(Self.encoded(virtualHost))", attempt: "listing the bindings of \"\(virtualHost)\"")
    }

    public func policies(virtualHost: String) async throws(ManagementError) -> [Policy] {
        try await get("policies/\(Self.encoded(virtualHost))", attempt: "listing the policies of \"\(virtualHost)\"")
    }

    /// Creates the policy or replaces the one of that name.
    public func put(_ policy: Policy, virtualHost: String) async throws(ManagementError) {
        let path = "policies/\(Self.encoded(virtualHost))/\(Self.encoded(policy.name))"
        try await put(policy, path, attempt: "setting policy \"\(policy.name)\" in \"\(virtualHost)\"")
    }

    /// The tags of the user in the URL.
    package func ownTags() async throws(ManagementError) -> [String] {
        struct User: Decodable {
            var tags: [String]
        }
        let user: User = try await get("whoami", attempt: "reading the user's tags")
        return user.tags
    }

    public func nodes() async throws(ManagementError) -> [Node] {
        try await get("nodes", attempt: "listing the broker's nodes")
    }

    /// Why the cluster accepts no publishes, or nil when no alarm is in force. RabbitMQ from 3.8.10.
    public func alarm() async throws(ManagementError) -> String? {
        do {
            _ = try await send("GET", "health/checks/alarms", body: nil, attempt: "checking for alarms")
            return nil
        } catch  where error.code == .refused(503) {
            return error.reason
        }
    }

    private func put(_ value: some Encodable, _ path: String, attempt: String) async throws(ManagementError) {
        let body: Data
        do {
            body = try JSONEncoder().encode(value)
        } catch {
            throw ManagementError(code: .malformed, attempt: at(attempt), reason: "cannot be encoded as JSON")
        }
        _ = try await send("PUT", path, body: body, attempt: attempt)
    }

    private func get<Answer: Decodable>(_ path: String, attempt: String) async throws(ManagementError) -> Answer {
        let data = try await send("GET", path, body: nil, attempt: attempt)
        do {
            return try JSONDecoder().decode(Answer.self, from: data)
        } catch {
            throw ManagementError(
                code: .malformed,
                attempt: at(attempt),
                reason: "the response is not from RabbitMQ; check that this is the port of the management API"
            )
        }
    }

    /// Every request is safe to repeat on another node.
    private func send(
        _ method: String,
        _ path: String,
        body: Data?,
        attempt: String
    ) async throws(ManagementError) -> Data {
        var index = cluster.current.load(ordering: .relaxed)
        var remaining = cluster.urls.count
        while true {
            do {
                let node = RabbitMQManagement(url: cluster.urls[index], timeout: timeout)
                return try await node.request(method, path, body: body, attempt: attempt)
            } catch {
                guard error.code == .unreachable || error.code == .timedOut else { throw error }
                // Also after a cancellation, or a caller with a shorter time limit would never get past a hanging node.
                index = (index + 1) % cluster.urls.count
                cluster.current.store(index, ordering: .relaxed)
                remaining -= 1
                guard remaining > 0, !Task.isCancelled else { throw error }
            }
        }
    }

    private func request(
        _ method: String,
        _ path: String,
        body: Data?,
        attempt: String
    ) async throws(ManagementError) -> Data {
        let credentials = Data("\(url.user):\(url.password)".utf8).base64EncodedString()
        var headers = [(name: "Authorization", value: "Basic \(credentials)"), ("Accept", "application/json")]
        if body != nil { headers.append(("Content-Type", "application/json")) }
        var call = HTTPCall(
            method: method,
            url: "\(url.root)/\(path)",
            headers: headers,
            body: Array(body ?? Data()),
            timeout: timeout,
            maxBytes: Self.maxAnswer
        )
        call.isTraced = false
        call.use(url.client)
        let answer: HTTPCall.Answer
        do {
            answer = try await call.send()
        } catch {
            throw failure(error, attempt: attempt)
        }
        let data = Data(answer.body)
        guard (200..<300).contains(answer.status) else { throw refusal(answer.status, data, attempt: attempt) }
        return data
    }

    private static func encoded(_ part: String) -> String { URLParts.encode(part) }

    private func at(_ attempt: String) -> String { "\(attempt) at \(url)" }
}

extension RabbitMQManagement {
    private func failure(_ error: any Error, attempt: String) -> ManagementError {
        let advice = "check the address, and that the management plugin is enabled"
        func failed(_ code: ManagementError.Code, _ reason: String) -> ManagementError {
            ManagementError(code: code, attempt: at(attempt), reason: reason)
        }
        return switch error as? HTTPCall.Failure {
        case .timedOut: failed(.timedOut, "no response within \(timeout); \(advice)")
        case .tooLarge: failed(.malformed, "the response is larger than 64 MiB")
        case .unreachable(let why), .invalid(let why): failed(.unreachable, "can't be reached (\(why)); \(advice)")
        case nil: failed(.timedOut, "cancelled")
        }
    }

    private func refusal(_ status: Int, _ body: Data, attempt: String) -> ManagementError {
        struct Answer: Decodable {
            var reason: String?
        }
        let said = (try? JSONDecoder().decode(Answer.self, from: body))?.reason
        let code: ManagementError.Code
        let reason: String
        switch status {
        case 401:
            let isUntagged = said?.contains("management") == true
            code = isUntagged ? .forbidden : .unauthorized
            reason =
                isUntagged
                ? "user \(url.user) lacks the required tag; run: rabbitmqctl set_user_tags \(url.user) management"
                : "wrong user or password for \(url.user) (guest is accepted from localhost only)"
        case 403:
            code = .forbidden
            reason =
                """
                permission denied for user \(url.user); policies need the policymaker tag, and the default queue type \
                needs the administrator tag
                """
        case 404:
            code = .notFound
            reason = "not found (virtual host or name)"
        default:
            code = .refused(status)
            reason = said.map { "\($0) (HTTP \(status))" } ?? "HTTP \(status)"
        }
        return ManagementError(code: code, attempt: at(attempt), reason: reason)
    }
}
