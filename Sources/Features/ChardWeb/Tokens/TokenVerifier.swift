import Foundation

/// Why a token or a login does not count, in words for whoever sent it.
package struct TokenProblem: Error, Sendable, Hashable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}

/// Checks who signed a JSON Web Token (RFC 7515, and the advice of RFC 8725: the kind of key decides which algorithms
/// count, so a public key is never taken for a secret, and `none` is nothing).
package struct TokenVerifier: Sendable {
    package static let maxBytes = 16 << 10

    private let secrets: [String]
    private let keys: KeySet?

    package init(secrets: [String], keys: KeySet?) {
        self.secrets = secrets
        self.keys = keys
    }

    /// What the token says, when it is of somebody we know.
    package func claims(_ text: String) async throws -> Claims {
        guard text.utf8.count <= Self.maxBytes, let token = SignedToken(text) else {
            throw TokenProblem("it is not a JWT")
        }
        guard token.header.crit == nil else { throw TokenProblem("it has an unsupported crit header") }
        guard try await isSigned(token) else { throw TokenProblem("it is not signed with a trusted key") }
        guard let claims = try? JSONDecoder().decode(Claims.self, from: token.payload) else {
            throw TokenProblem("its claims are malformed")
        }
        return claims
    }

    private func isSigned(_ token: SignedToken) async throws -> Bool {
        let algorithm = token.header.alg
        if let size = Self.digestSize(algorithm) {
            // RFC 7518 §3.2: the secret must be as long as the digest.
            return secrets.filter { $0.utf8.count >= size }.contains {
                token.isSigned(byJWK: #"{"kty":"oct","k":"\#(Base64URL.encode(Data($0.utf8)))"}"#, signatureSize: size)
            }
        }
        guard Self.publicKeyAlgorithms.contains(algorithm), let keys else {
            throw TokenProblem("its signing algorithm \(algorithm.prefix(20)) is not allowed")
        }
        let candidates = try await keys.keys(token.header.kid).filter { $0.algorithms.contains(algorithm) }
        if let weakness = candidates.first?.weakness, candidates.allSatisfy({ $0.weakness != nil }) {
            throw TokenProblem(weakness)
        }
        return candidates.contains { $0.hasSigned(token) }
    }

    private static func digestSize(_ algorithm: String) -> Int? {
        switch algorithm {
        case "HS256": 32
        case "HS384": 48
        case "HS512": 64
        default: nil
        }
    }

    private static let publicKeyAlgorithms: Set = [
        "RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "EdDSA", "Ed25519", "Ed448",
    ]
}
