import CChardJose
import Foundation

/// A token in compact form (RFC 7515) whose signature has not been verified yet.
struct SignedToken {
    /// The JOSE header, with the member names of RFC 7515.
    struct Header: Decodable {
        var alg: String
        var kid: String?
        var crit: [String]?
    }

    let header: Header
    let payload: Data
    let signature: [UInt8]
    private let text: String

    /// Returns nil unless the text has three parts in base64url and a JSON header, so that cjose sees nothing else.
    init?(_ text: String) {
        let parts = text.utf8.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
        guard parts.count == 3, parts.joined().allSatisfy(Self.alphabet.contains),
            let json = Base64URL.decode(Substring(parts[0])),
            let header = try? JSONDecoder().decode(Header.self, from: json),
            let payload = Base64URL.decode(Substring(parts[1])),
            let signature = Base64URL.decode(Substring(parts[2]))
        else { return nil }
        self.header = header
        self.payload = payload
        self.signature = Array(signature)
        self.text = text
    }

    private static let alphabet = Set("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_=".utf8)

    /// The bytes that the signature covers.
    var signedPart: [UInt8] {
        Array(text.utf8.prefix(upTo: text.utf8.lastIndex(of: UInt8(ascii: ".")) ?? text.endIndex))
    }

    /// Verifies the signature with cjose.
    ///
    /// - Parameters:
    ///   - key: A JWK whose type fits `header.alg`.
    ///   - signatureSize: The size that the key and the algorithm produce. cjose 0.6.2 reads past the end of a shorter
    ///     HMAC, and accepts padded ECDSA signatures.
    func isSigned(byJWK key: String, signatureSize: Int) -> Bool {
        signature.count == signatureSize && chard_jws_is_signed(text, header.alg, key) == 1
    }
}
