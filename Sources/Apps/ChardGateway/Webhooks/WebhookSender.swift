import CeleryWorker
import ChardHTTP
import ChardIO
import Foundation

/// Makes one attempt to deliver a webhook.
struct WebhookSender: Sendable {
    enum Outcome: Sendable, Equatable {
        case delivered
        /// The attempt failed, and a retry may succeed. `retryAfter` is the delay that the receiver has asked for.
        case failed(String, retryAfter: Duration? = nil)
        /// The host resolves only to addresses that the policy denies. Its DNS record may change.
        case denied(String)
        /// A retry cannot help.
        case rejected(String)
    }

    let policy: WebhookPolicy

    /// Posts the body to the first allowed address of the URL's host that responds.
    ///
    /// - Throws: `CancellationError`. Every other failure is an outcome.
    func send(_ body: [UInt8], id: String, to text: String) async throws -> Outcome {
        // The settings may have changed since the request.
        guard let url = WebhookURL(text), policy.allows(url) else {
            return .rejected("the destination is no longer in webhooks.allow")
        }

        let deadline = ContinuousClock.now + policy.timeout
        guard let resolved = await Self.addresses(of: url.host) else { return .failed("cannot resolve \(url.host)") }
        let addresses = resolved.filter { policy.allows(address: $0, of: url) }
        guard !addresses.isEmpty else {
            return .denied("\(url.host) has no public address, and none in webhooks.networks")
        }

        var outcome = timedOut
        var call = request(body, id: id, to: text)
        for address in addresses where ContinuousClock.now < deadline {
            // libcurl must not look the name up again: a second lookup could return an address that was not checked.
            call.address = address
            call.timeout = deadline - .now
            call.connectTimeout = policy.timeout / min(addresses.count, 3)
            do {
                return Self.outcome(of: try await call.send())
            } catch let failure as HTTPCall.Failure {
                switch failure {
                case .unreachable(let reason): outcome = .failed(reason)
                case .invalid(let reason): return .rejected(reason)
                case .timedOut, .tooLarge: outcome = timedOut
                }
            }
        }
        return outcome
    }

    private var timedOut: Outcome { .failed("no response within \(Int(policy.timeout / .seconds(1))) s") }

    /// Resolves a host name. Returns nil if the name is unknown or the name server is unavailable.
    static func addresses(of host: String) async -> [String]? {
        if HostResolver.isNumeric(host) { return [host] }
        return await withCheckedContinuation { continuation in
            DispatchQueue.global().async { continuation.resume(returning: try? HostResolver.addresses(of: host)) }
        }
    }

    private func request(_ body: [UInt8], id: String, to url: String) -> HTTPCall {
        let time = Int(Date().timeIntervalSince1970)
        let signatures = policy.signers.map { $0.signature(id: id, time: time, body: body) }
        let headers: [(name: String, value: String)] = [
            ("Content-Type", "application/json"),
            ("User-Agent", "chard/\(ChardVersion.current)"),
            ("webhook-id", id),
            ("webhook-timestamp", String(time)),
            ("webhook-signature", signatures.joined(separator: " ")),
        ]

        var call = HTTPCall(
            method: "POST",
            url: url,
            headers: headers,
            body: body,
            timeout: policy.timeout,
            maxBytes: 4096
        )
        call.isCut = true
        call.isUnpacked = false
        call.isTraced = false
        call.followsRedirects = false
        call.use(policy.http)
        return call
    }

    private static func outcome(of response: HTTPCall.Answer) -> Outcome {
        switch response.status {
        case 200..<300: .delivered
        case 300..<400: .failed("HTTP \(response.status); redirects are not followed")
        case 410: .rejected("HTTP 410")
        default: .failed("HTTP \(response.status)", retryAfter: response.retryDelay)
        }
    }
}
