import ChardHTTP
import ChardIO
import Foundation

/// A client of a Docker Engine's API, as far as Swarm services need it (https://docs.docker.com/reference/api/engine/).
///
/// The engine must be a manager. Paths name no version, so that the engine speaks its newest and a service's settings come
/// back as they were. Every call is one request with a time limit, and throws `ServiceError` or `CancellationError`.
package struct DockerClient: Sendable {
    package let url: DockerURL
    private let timeout: Duration
    private let tls: TLSSettings?
    private let proxy: HTTPProxy?
    /// The largest answer that is read, in bytes.
    private static let maxAnswer = 64 << 20

    /// - Throws: `ServiceError`, when a certificate can't be read.
    package init(
        _ url: DockerURL,
        tls: TLSSettings = TLSSettings(),
        proxy: HTTPProxy? = nil,
        timeout: Duration = .seconds(10)
    ) throws(ServiceError) {
        self.url = url
        self.timeout = timeout
        self.proxy = proxy
        self.tls = url.isTLS ? try tls.checked(attempt: "setting up TLS for Docker at \(url)") : nil
    }

    /// The services of these names; those that are not there are left out.
    package func services(named names: [String]) async throws -> [DockerService] {
        let attempt = "listing services"
        // The engine takes them for beginnings of names.
        let answer = try await send("GET", "services", query: Self.filters(["name": names]), attempt: attempt)
        return try Self.array(answer, at(attempt)).compactMap(DockerService.init).filter { names.contains($0.name) }
    }

    /// The replicas that the swarm wants to run now, of the services with these ids.
    package func tasks(ofServices ids: [String]) async throws -> [DockerTask] {
        let attempt = "listing the tasks of services"
        let query = Self.filters(["service": ids, "desired-state": ["running"]])
        let answer = try await send("GET", "tasks", query: query, attempt: attempt)
        return try Self.array(answer, at(attempt)).compactMap(DockerTask.init)
    }

    /// Changes the number of replicas and nothing else.
    ///
    /// - Parameters:
    ///   - service: As it was read; all of its settings go back as they came.
    ///   - limit: An answer that comes later is of no use.
    /// - Returns: Whether it was done; if not, somebody has changed the service since it was read.
    package func scale(_ service: DockerService, to replicas: Int, within limit: Duration) async throws -> Bool {
        do {
            _ = try await send(
                "POST",
                "services/\(URLParts.encode(service.id))/update?version=\(service.version)",
                body: service.spec(replicas: replicas),
                within: limit,
                attempt: "setting \(service.name) to \(replicas) replicas"
            )
            return true
        } catch let error as ServiceError where error.reason.contains("out of sequence") {
            // HTTP 500 in all versions up to now.
            return false
        }
    }

    private static func filters(_ filters: [String: [String]]) -> String {
        let value = JSONValue.object(filters.mapValues { .array($0.map(JSONValue.string)) })
        let bytes = (try? value.sortedBytes()) ?? []
        return "?filters=" + URLParts.encode(String(decoding: bytes, as: UTF8.self))
    }

    private static func array(_ value: JSONValue, _ attempt: String) throws(ServiceError) -> [JSONValue] {
        guard case .array(let items) = value else {
            throw ServiceError(code: .malformed, attempt: attempt, reason: "the response is not a list")
        }
        return items
    }

    private func at(_ attempt: String) -> String { "\(attempt) at Docker's engine \(url)" }

    private func send(
        _ method: String,
        _ path: String,
        query: String = "",
        body: JSONValue? = nil,
        within limit: Duration? = nil,
        attempt: String
    ) async throws -> JSONValue {
        let timeout = min(timeout, limit ?? timeout)
        var call = HTTPCall(
            method: method,
            url: "\(url.root)/\(path)\(query)",
            headers: [("Accept", "application/json"), ("Content-Type", "application/json")],
            body: try body?.sortedBytes() ?? [],
            timeout: timeout,
            maxBytes: Self.maxAnswer
        )
        (call.tls, call.proxy) = (tls, proxy)
        if case .unix(let path) = url.place { call.socket = path }
        let answer: HTTPCall.Answer
        do {
            answer = try await call.send()
        } catch let failure as HTTPCall.Failure {
            throw error(failure, at(attempt), timeout)
        }
        guard (200..<300).contains(answer.status) else { throw refusal(answer, at(attempt)) }
        if answer.body.isEmpty { return .null }
        guard let value = try? JSONDecoder().decode(JSONValue.self, from: Data(answer.body)) else {
            throw ServiceError(code: .malformed, attempt: at(attempt), reason: "the response is not JSON")
        }
        return value
    }
}

extension DockerClient {
    private func error(_ failure: HTTPCall.Failure, _ attempt: String, _ timeout: Duration) -> ServiceError {
        switch failure {
        case .timedOut:
            ServiceError(code: .timedOut, attempt: attempt, reason: "no response within \(timeout.inSeconds) s")
        case .tooLarge: ServiceError(code: .malformed, attempt: attempt, reason: "the response is larger than 64 MiB")
        case .unreachable(let reason), .invalid(let reason):
            ServiceError(
                code: .unreachable,
                attempt: attempt,
                reason: "can't be reached (\(reason)); check that the socket exists and that this user can access it"
            )
        }
    }

    private func refusal(_ answer: HTTPCall.Answer, _ attempt: String) -> ServiceError {
        let text = (try? JSONDecoder().decode(JSONValue.self, from: Data(answer.body)))?["message"]?.string
        let said = text ?? String(decoding: answer.body.prefix(300), as: UTF8.self)
        switch answer.status {
        case 401, 403:
            let reason = "permission denied: \(said) (HTTP \(answer.status))"
            return ServiceError(code: .unauthorized, attempt: attempt, reason: reason)
        case 404: return ServiceError(code: .notFound, attempt: attempt, reason: "\(said) (HTTP 404)")
        default:
            return ServiceError(
                code: .refused(answer.status),
                attempt: attempt,
                reason: "\(said) (HTTP \(answer.status))"
            )
        }
    }
}
