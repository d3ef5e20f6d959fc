import ChardIO
import Foundation

/// The symmetric signature of Standard Webhooks (https://www.standardwebhooks.com).
struct WebhookSigner: Sendable {
    private static let secretPrefix = "whsec_"

    private let key: [UInt8]

    /// Returns nil unless the secret is `whsec_` and 24 to 64 bytes in Base64.
    init?(secret: String) {
        guard secret.hasPrefix(Self.secretPrefix) else { return nil }
        let base64 = String(secret.dropFirst(Self.secretPrefix.count))
        guard let key = Data(base64Encoded: base64), (24...64).contains(key.count) else { return nil }
        self.key = Array(key)
    }

    /// One entry of the `webhook-signature` header.
    ///
    /// - Parameter time: Seconds since 1970.
    func signature(id: String, time: Int, body: [UInt8]) -> String {
        let signedContent = Array("\(id).\(time).".utf8) + body
        return "v1," + Data(Digest.hmac(signedContent, key: key)).base64EncodedString()
    }
}
