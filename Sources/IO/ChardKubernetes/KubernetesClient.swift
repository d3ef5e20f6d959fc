import ChardHTTP
import ChardIO
import Foundation

/// A client of the Kubernetes API, for one namespace.
///
/// Every call has a time limit, within which it follows the server's `Retry-After`. It throws `ServiceError` or
/// `CancellationError`.
package struct KubernetesClient: Sendable {
    package typealias Response = (status: Int, body: [UInt8], retryDelay: Duration?)
    package typealias Transport = @Sendable (HTTPCall) async throws -> Response

    private static let maxResponseBytes = 64 << 20
    private static let maxTokenBytes = 1 << 16
    /// How many characters of the server's error message are kept.
    private static let maxMessageLength = 500
    /// Too Many Requests and Service Unavailable, which may come with a `Retry-After`.
    private static let retriedStatuses = [429, 503]
    /// The shortest wait before a retry, and the least time that must be left for the retry itself.
    private static let minRetryTime = Duration.milliseconds(100)

    package let url: String
    package let namespace: String
    package var timeout = Duration.seconds(10)
    /// Sends one HTTP request. Tests replace it.
    package var transport: Transport = { call in
        let response = try await call.send()
        return (response.status, response.body, response.retryDelay)
    }
    private let tokenFile: String?
    private let tls: TLSSettings?

    /// - Throws: `ServiceError` if a certificate cannot be read.
    package init(url: String, namespace: String, tokenFile: String?, tls: TLSSettings?) throws(ServiceError) {
        self.url = url
        self.namespace = namespace
        self.tokenFile = tokenFile
        self.tls = try tls?.checked(attempt: "setting up TLS for Kubernetes at \(url)")
    }

    /// The path of an object in this namespace, or of all objects of a kind if `name` is nil.
    ///
    /// - Parameter group: `api/v1` or `apis/GROUP/VERSION`.
    func path(_ group: String, _ kind: String, _ name: String? = nil) -> String {
        let collection = "/\(group)/namespaces/\(URLParts.encode(namespace))/\(kind)"
        guard let name else { return collection }
        return "\(collection)/\(URLParts.encode(name))"
    }

    /// Reads an object. Returns nil if it does not exist.
    func get<Value: Decodable>(_ path: String, attempt: String) async throws -> Value? {
        let body: [UInt8]
        do {
            body = try await send("GET", path, body: nil, attempt: attempt)
        } catch let error as ServiceError where error.code == .notFound {
            return nil
        }
        guard let value = try? JSONDecoder().decode(Value.self, from: Data(body)) else {
            throw failure(
                .malformed,
                attempt: attempt,
                reason: "the response is not a Kubernetes object; check kubernetes.url"
            )
        }
        return value
    }

    /// Creates or changes an object. Returns false if another client has done so in the meantime.
    func write(_ method: String, _ path: String, _ body: JSONValue, attempt: String) async throws -> Bool {
        do {
            _ = try await send(method, path, body: body, attempt: attempt)
            return true
        } catch let error as ServiceError where error.code == .refused(409) {
            return false
        }
    }

    private func send(_ method: String, _ path: String, body: JSONValue?, attempt: String) async throws -> [UInt8] {
        let type = method == "PATCH" ? "application/merge-patch+json" : "application/json"
        var call = HTTPCall(
            method: method,
            url: url + path,
            headers: [("Accept", "application/json"), ("Content-Type", type)],
            body: try body?.sortedBytes() ?? [],
            timeout: timeout,
            maxBytes: Self.maxResponseBytes
        )
        if let token = try readToken(attempt: attempt) { call.headers.append(("Authorization", "Bearer \(token)")) }
        call.tls = tls
        call.isTraced = false

        let response: Response
        do {
            response = try await sendWithRetries(call)
        } catch let error as HTTPCall.Failure {
            throw transportFailure(error, attempt: attempt)
        }
        guard (200..<300).contains(response.status) else {
            throw rejection(status: response.status, body: response.body, attempt: attempt)
        }
        return response.body
    }

    /// Sends a request, and repeats it after a `Retry-After` for as long as the timeout allows.
    ///
    /// An overloaded or starting API server rejects a request before it has any effect, so writes are repeated too.
    private func sendWithRetries(_ call: HTTPCall) async throws -> Response {
        let deadline = ContinuousClock.now + timeout
        var call = call
        while true {
            let response = try await transport(call)
            guard Self.retriedStatuses.contains(response.status), let requestedDelay = response.retryDelay else {
                return response
            }
            let delay = max(requestedDelay, Self.minRetryTime)
            call.timeout = deadline - .now - delay
            guard call.timeout > Self.minRetryTime else { return response }
            try await Task.sleep(for: delay)
        }
    }

    /// Reads the token. That is done for every request, because the kubelet replaces the token before it expires.
    private func readToken(attempt: String) throws(ServiceError) -> String? {
        guard let tokenFile else { return nil }
        let bytes = try? FileHandle(forReadingAtPath: tokenFile)?.read(upToCount: Self.maxTokenBytes)
        let token = String(decoding: bytes ?? Data(), as: UTF8.self).trimmingCharacters(in: .whitespacesAndNewlines)
        let visibleASCII = UInt8(ascii: "!")...UInt8(ascii: "~")
        guard !token.isEmpty, token.utf8.allSatisfy({ visibleASCII.contains($0) }) else {
            let advice =
                "mount the service account's token (automountServiceAccountToken), or set kubernetes.token_file"
            throw failure(.unauthorized, attempt: attempt, reason: "cannot read a token from \(tokenFile); \(advice)")
        }
        return token
    }

    private func transportFailure(_ error: HTTPCall.Failure, attempt: String) -> ServiceError {
        switch error {
        case .timedOut:
            failure(.timedOut, attempt: attempt, reason: "no response within \(timeout.inSeconds) s")
        case .tooLarge:
            failure(.malformed, attempt: attempt, reason: "the response is larger than 64 MiB")
        case .unreachable(let reason), .invalid(let reason):
            failure(.unreachable, attempt: attempt, reason: "cannot connect (\(reason))")
        }
    }

    private func rejection(status: Int, body: [UInt8], attempt: String) -> ServiceError {
        let message = (try? JSONDecoder().decode(JSONValue.self, from: Data(body)))?["message"]?.string
        let summary = (message ?? "the request was rejected").prefix(Self.maxMessageLength)
        let reason = "\(summary) (HTTP \(status))"
        return switch status {
        case 401: failure(.unauthorized, attempt: attempt, reason: "\(reason); check the token")
        case 403:
            failure(
                .unauthorized,
                attempt: attempt,
                reason: "\(reason); add this permission to the service account's Role"
            )
        case 404: failure(.notFound, attempt: attempt, reason: reason)
        default: failure(.refused(status), attempt: attempt, reason: reason)
        }
    }

    private func failure(_ code: ServiceError.Code, attempt: String, reason: String) -> ServiceError {
        ServiceError(code: code, attempt: "\(attempt) in Kubernetes at \(url)", reason: reason)
    }
}
