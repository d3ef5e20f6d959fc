import ChardHTTP
import Foundation

/// Posts JSON to where people want to be told. No redirect is followed, and what is answered is not looked at.
enum HTTPPost {
    /// - Throws: `AlertDeliveryError`, which names the host alone: the rest of an address may be a secret.
    static func json(_ body: [UInt8], to webhook: AlertSettings.Webhook, headers: [(String, String)] = []) async throws {
        let url = webhook.url
        var call = HTTPCall(
            method: "POST",
            url: url,
            headers: [("Content-Type", "application/json"), ("User-Agent", "chard")] + headers,
            body: body,
            timeout: .seconds(10),
            maxBytes: 65_536
        )
        call.connectTimeout = .seconds(5)
        call.isCut = true
        call.use(webhook.client)
        let status = try await send(call).status
        guard (200..<300).contains(status) else {
            let isFinal = (400..<500).contains(status) && status != 408 && status != 429
            throw AlertDeliveryError("\(host(url)): returned HTTP \(status)", isFinal: isFinal)
        }
    }

    /// - Throws: `AlertDeliveryError` when there is no answer.
    static func send(_ call: HTTPCall) async throws -> HTTPCall.Answer {
        do {
            return try await call.send()
        } catch HTTPCall.Failure.timedOut {
            throw AlertDeliveryError("\(host(call.url)): timed out")
        } catch HTTPCall.Failure.unreachable(let reason) {
            throw AlertDeliveryError("\(host(call.url)): cannot connect (\(reason))")
        } catch {
            throw AlertDeliveryError("\(host(call.url)): cannot connect")
        }
    }

    /// `hooks.slack.com`, with the port where one is named.
    static func host(_ url: String) -> String {
        guard let parts = URLComponents(string: url), let host = parts.host else { return "the URL" }
        return parts.port.map { "\(host):\($0)" } ?? host
    }
}
