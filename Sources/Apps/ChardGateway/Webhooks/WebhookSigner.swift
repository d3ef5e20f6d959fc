import ChardIO
import Foundation

/// The symmetric signature of Standard Webhooks (https://www.standardwebhooks.com).
struct WebhookSigner: Sendable {
    private let key: [UInt8]

    init?(secret: String) {
        guard secret.hasPrefix("whsec_"), let key = Data(base64Encoded: String(secret.dropFirst(6))),
            (24...64).contains(key.count)
        else { return nil }
        self.key = Array(key)
    }

    /// - Parameter time: Seconds since 1970.
    func signature(id: String, time: Int, body: [UInt8]) -> String {
        "v1," + Data(Digest.hmac(Array("\(id).\(time).".utf8) + body, key: key)).base64EncodedString()
    }
}
