import Foundation

/// A public key that signs tokens (JWK, RFC 7517).
struct PublicKey: Sendable, Hashable {
    let id: String?
    /// The one algorithm that it is for, if it says so.
    let algorithm: String?
    let type: String
    /// The key as it came.
    let json: String

    /// Nil: it is no key, or not one that signs.
    init?(_ value: ClaimValue) {
        guard case .object(let members) = value, members["use"] != .string("enc"),
            case .string(let type) = members["kty"], ["RSA", "EC", "OKP"].contains(type),
            let data = try? JSONEncoder().encode(value)
        else { return nil }
        func text(_ name: String) -> String? { if case .string(let text) = members[name] { text } else { nil } }
        self.type = type
        id = text("kid")
        algorithm = text("alg")
        json = String(decoding: data, as: UTF8.self)
    }
}
