import ChardCrypto
import Foundation

/// A public key that verifies tokens (JWK, RFC 7517).
struct PublicKey: Sendable, Hashable {
    /// The smallest RSA key that RFC 7518 §3.3 allows.
    private static let minRSABits = 2048
    /// The algorithm of each elliptic curve, and the bytes of one of its coordinates.
    private static let curves = ["P-256": ("ES256", 32), "P-384": ("ES384", 48), "P-521": ("ES512", 66)]

    private enum Material: Sendable, Hashable {
        /// The key's public members, as JSON for cjose.
        case jwk(String, signatureSize: Int)
        /// An Ed25519 or Ed448 key, which cjose does not support.
        case edwards(EdDSA, [UInt8])
        /// An RSA key that is too small to be trusted.
        case weakRSA(bits: Int)
    }

    /// The key's `kid`.
    let id: String?
    /// The algorithms that its type and curve allow, or the one of them that the key names.
    private(set) var algorithms: Set<String>
    private let material: Material

    /// Reads a JWK. Returns nil unless it is a valid signing key.
    init?(_ value: ClaimValue) {
        guard case .object(let object) = value, object["use"] != .string("enc") else { return nil }
        let members = Members(object: object)
        let parsed: Parsed? =
            switch members.text("kty") {
            case "RSA": Self.rsaKey(members)
            case "EC": Self.ellipticCurveKey(members)
            case "OKP": Self.edwardsKey(members)
            default: nil
            }
        guard let parsed else { return nil }

        id = members.text("kid")
        algorithms = parsed.algorithms
        material = parsed.material

        guard let named = members.text("alg") else { return }
        if case .edwards = material, algorithms.contains(named) { return }
        algorithms.formIntersection([named])
    }

    /// The members of a JWK.
    private struct Members {
        let object: [String: ClaimValue]

        func text(_ name: String) -> String? {
            guard case .string(let text) = object[name] else { return nil }
            return text
        }

        func bytes(_ name: String) -> Data? { text(name).flatMap(Base64URL.decode) }
    }

    private typealias Parsed = (algorithms: Set<String>, material: Material)

    private static func rsaKey(_ members: Members) -> Parsed? {
        guard let modulus = members.bytes("n")?.drop(while: { $0 == 0 }), let firstByte = modulus.first,
            let exponent = members.bytes("e"), !exponent.isEmpty
        else { return nil }

        let algorithms: Set = ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512"]
        let bits = modulus.count * 8 - firstByte.leadingZeroBitCount
        guard bits >= minRSABits else { return (algorithms, .weakRSA(bits: bits)) }

        let json = #"{"kty":"RSA","n":"\#(Base64URL.encode(Data(modulus)))","e":"\#(Base64URL.encode(exponent))"}"#
        return (algorithms, .jwk(json, signatureSize: modulus.count))
    }

    private static func ellipticCurveKey(_ members: Members) -> Parsed? {
        guard let curve = members.text("crv"), let (algorithm, size) = curves[curve] else { return nil }

        // Some issuers omit a coordinate's leading zeros.
        func paddedCoordinate(_ name: String) -> String? {
            guard let bytes = members.bytes(name), (1...size).contains(bytes.count) else { return nil }
            return Base64URL.encode(Data(count: size - bytes.count) + bytes)
        }
        guard let x = paddedCoordinate("x"), let y = paddedCoordinate("y") else { return nil }

        let json = #"{"kty":"EC","crv":"\#(curve)","x":"\#(x)","y":"\#(y)"}"#
        return ([algorithm], .jwk(json, signatureSize: 2 * size))
    }

    private static func edwardsKey(_ members: Members) -> Parsed? {
        guard let curve = members.text("crv").flatMap(EdDSA.init), let x = members.bytes("x"), x.count == curve.keySize
        else { return nil }
        // RFC 9864 names the algorithm after the curve. Issuers mix both names in keys and tokens.
        return (["EdDSA", curve.rawValue], .edwards(curve, Array(x)))
    }

    /// Why the key is not trusted, if it is too weak.
    var weakness: String? {
        guard case .weakRSA(let bits) = material else { return nil }
        return "the issuer's RSA key has \(bits) bits; at least \(Self.minRSABits) are required"
    }

    /// Whether the token has a valid signature by this key, with an algorithm that the key allows.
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
