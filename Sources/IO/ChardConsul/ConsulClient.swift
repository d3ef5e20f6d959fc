import ChardHTTP
import ChardIO
import Foundation

/// A client of a Consul agent's HTTP API (https://developer.hashicorp.com/consul/api-docs).
///
/// Every call is one request with a time limit and throws `ServiceError`, or `CancellationError`. Nothing is tried again
/// here: who calls knows whether a second attempt is harmless. The token never reaches an error or a log.
package struct ConsulClient: Sendable {
    /// How long a blocking query waits. The HTTP timeouts of some Consul 1.22 releases cut longer ones.
    package static let blockingWait = Duration.seconds(25)

    /// As people see it.
    package let address: String
    private let headers: [(name: String, value: String)]
    private let datacenter: String?
    package private(set) var timeout: Duration
    private let tls: TLSSettings?
    private let proxy: HTTPProxy?
    /// The largest answer that is read, in bytes.
    private static let maxAnswer = 64 << 20

    /// - Parameters:
    ///   - datacenter: Whose catalogue and keys; nil: the agent's own.
    ///   - timeout: For one request; blocking ones may take their wait on top.
    /// - Throws: `ServiceError`, when a certificate can't be read.
    package init(
        _ url: ConsulURL,
        token: String? = nil,
        datacenter: String? = nil,
        tls: TLSSettings = TLSSettings(),
        proxy: HTTPProxy? = nil,
        timeout: Duration = .seconds(10)
    ) throws(ServiceError) {
        address = url.description
        headers =
            [("Accept", "application/json"), ("Content-Type", "application/json")]
            + (token.map { [("X-Consul-Token", $0)] } ?? [])
        self.datacenter = datacenter
        self.timeout = timeout
        self.proxy = proxy
        self.tls = url.tls ? try tls.checked(attempt: "setting up TLS for Consul at \(url)") : nil
    }

    /// Makes its calls end sooner, where an answer that comes later is of no use.
    package func within(_ limit: Duration) -> ConsulClient {
        var client = self
        client.timeout = min(timeout, limit)
        return client
    }

    /// An answer that was a success, or 404 where that is one.
    struct Answer {
        var status: Int
        var body: [UInt8]
        /// `X-Consul-Index`: what a blocking query waits to see surpassed; 0 when there is none.
        var index: UInt64
        /// `X-Consul-ContentHash`: the same for what the agent itself knows.
        var hash: String?
    }

    /// - Parameters:
    ///   - query: Names and values, not yet encoded; the datacenter is added.
    ///   - wait: How long the agent may hold the answer back.
    ///   - allowed: Statuses beside 2xx that are answers and no errors.
    func send(
        _ method: String,
        _ path: String,
        query: [(String, String?)] = [],
        body: JSONValue? = nil,
        bytes: [UInt8]? = nil,
        wait: Duration = .zero,
        allowed: Set<Int> = [],
        local: Bool = false,
        attempt: @autoclosure () -> String
    ) async throws -> Answer {
        let query = query + (local ? [] : [("dc", datacenter)].filter { $0.1 != nil })
        let text = query.map { name, value in
            name + (value.map { "=" + URLParts.encode($0) } ?? "")
        }.joined(separator: "&")
        var call = HTTPCall(
            method: method,
            url: "\(address)/v1/\(path)\(text.isEmpty ? "" : "?" + text)",
            headers: headers,
            body: try bytes ?? body?.sortedBytes() ?? [],
            // The agent adds up to a sixteenth, so that watchers do not all come back at once.
            timeout: timeout + wait + wait / 16,
            maxBytes: Self.maxAnswer
        )
        (call.tls, call.proxy) = (tls, proxy)
        let answer: HTTPCall.Answer
        do {
            answer = try await call.send()
        } catch let failure as HTTPCall.Failure {
            throw error(failure, attempt())
        }
        guard (200..<300).contains(answer.status) || allowed.contains(answer.status) else {
            throw refusal(answer, attempt())
        }
        return Answer(
            status: answer.status,
            body: answer.body,
            index: answer.header("x-consul-index").flatMap(UInt64.init) ?? 0,
            hash: answer.header("x-consul-contenthash")
        )
    }

    func decode<Value: Decodable>(
        _ type: Value.Type,
        _ answer: Answer,
        attempt: @autoclosure () -> String
    ) throws(ServiceError) -> Value {
        do {
            return try JSONDecoder().decode(Value.self, from: Data(answer.body))
        } catch {
            throw ServiceError(
                code: .malformed,
                attempt: at(attempt()),
                reason: "the response is not from Consul; check that this is the address of an agent's HTTP API"
            )
        }
    }

    private func at(_ attempt: String) -> String { "\(attempt) at Consul's agent \(address)" }

    private func error(_ failure: HTTPCall.Failure, _ attempt: String) -> ServiceError {
        switch failure {
        case .timedOut:
            ServiceError(code: .timedOut, attempt: at(attempt), reason: "no response within \(timeout.inSeconds) s")
        case .tooLarge:
            ServiceError(code: .malformed, attempt: at(attempt), reason: "the response is larger than 64 MiB")
        case .unreachable(let reason):
            ServiceError(
                code: .unreachable,
                attempt: at(attempt),
                reason: "can't be reached (\(reason)); is the agent running there?"
            )
        case .invalid(let reason):
            ServiceError(code: .unreachable, attempt: at(attempt), reason: "invalid address (\(reason))")
        }
    }

    /// A refusal in the midst of an answer.
    func refused(_ attempt: String, _ reason: String) -> ServiceError {
        let isDenied = reason.contains("ermission denied")
        return ServiceError(
            code: isDenied ? .unauthorized : .refused(409),
            attempt: at(attempt),
            reason: isDenied ? "\(reason); check consul.token and its policies" : reason
        )
    }

    private func refusal(_ answer: HTTPCall.Answer, _ attempt: String) -> ServiceError {
        let said = String(decoding: answer.body.prefix(300), as: UTF8.self).split(separator: "\n").first.map(
            String.init
        )
        switch answer.status {
        case 401, 403:
            return ServiceError(
                code: .unauthorized,
                attempt: at(attempt),
                reason: "\(said ?? "refused") (HTTP \(answer.status)); check consul.token and its policies"
            )
        case 429:
            return ServiceError(
                code: .refused(429),
                attempt: at(attempt),
                reason: "too many connections (HTTP 429); raise the agent's limits.http_max_conns_per_client"
            )
        case 404: return ServiceError(code: .notFound, attempt: at(attempt), reason: said ?? "not found (HTTP 404)")
        default:
            let reason = "\(said.map { "\($0) " } ?? "")(HTTP \(answer.status))"
            return ServiceError(code: .refused(answer.status), attempt: at(attempt), reason: reason)
        }
    }
}
