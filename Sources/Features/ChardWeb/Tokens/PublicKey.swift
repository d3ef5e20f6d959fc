import ChardCrypto
import Foundation

/// A public key that signs tokens (JWK, RFC 7517).
struct PublicKey: Sendable, Hashable {
    /// RFC 7518 §3.3.
    private static let minRSABits = 2048
    private static let curves = ["P-256": ("ES256", 32), "P-384": ("ES384", 48), "P-521": ("ES512", 66)]

    private enum Material: Sendable, Hashable {
        /// Only the public members, as JSON for cjose.
        case jwk(String, signatureSize: Int)
        /// cjose does not support these keys.
        case edwards(EdDSA, [UInt8])
        case weakRSA(bits: Int)
    }

    let id: String?
    /// The algorithms that its type and curve allow, or the one of them that the key names.
    private(set) var algorithms: Set<String>
    private let material: Material

    /// Returns nil unless it is a signing key.
    init?(_ value: ClaimValue) {
        guard case .object(let members) = value, members["use"] != .string("enc") else { return nil }
        func text(_ name: String) -> String? { if case .string(let text) = members[name] { text } else { nil } }
        func bytes(_ name: String) -> Data? { text(name).flatMap(Base64URL.decode) }
        switch text("kty") {
        case "RSA":
            guard let n = bytes("n")?.drop(while: { $0 == 0 }), let first = n.first, let e = bytes("e"), !e.isEmpty
            else { return nil }
            let bits = n.count * 8 - first.leadingZeroBitCount
            let json = #"{"kty":"RSA","n":"\#(Base64URL.encode(Data(n)))","e":"\#(Base64URL.encode(e))"}"#
            algorithms = ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512"]
            material = bits < Self.minRSABits ? .weakRSA(bits: bits) : .jwk(json, signatureSize: n.count)
        case "EC":
            guard let curve = text("crv"), let (algorithm, size) = Self.curves[curve] else { return nil }
            // Some issuers omit a coordinate's leading zeros.
            let point = [bytes("x"), bytes("y")].compactMap(\.self).filter { (1...size).contains($0.count) }
                .map { Base64URL.encode(Data(count: size - $0.count) + $0) }
            guard point.count == 2 else { return nil }
            let json = #"{"kty":"EC","crv":"\#(curve)","x":"\#(point[0])","y":"\#(point[1])"}"#
            algorithms = [algorithm]
            material = .jwk(json, signatureSize: 2 * size)
        case "OKP":
            guard let curve = text("crv").flatMap(EdDSA.init), let x = bytes("x"), x.count == curve.keySize
            else { return nil }
            // RFC 9864 names the algorithm after the curve. Issuers mix both names in keys and tokens.
            algorithms = ["EdDSA", curve.rawValue]
            material = .edwards(curve, Array(x))
        default: return nil
        }
        id = text("kid")
        guard let only = text("alg") else { return }
        if case .edwards = material, algorithms.contains(only) { return }
        algorithms.formIntersection([only])
    }

    /// Why the key is not trusted, if it is too weak.
    var weakness: String? {
        guard case .weakRSA(let bits) = material else { return nil }
        return "the issuer's RSA key has \(bits) bits; at least \(Self.minRSABits) are required"
    }

    func hasSigned(_ token: SignedToken) -> Bool {
        guard algorithms.contains(token.header.alg) else { return false }
        return switch material {
        case .jwk(let json, let size): token.isSigned(byJWK: json, signatureSize: size)
        case .edwards(let curve, let key):
            curve.isValid(signature: token.signature, of: token.signedPart, publicKey: key)
        case .weakRSA: false
        }
    }
}
