import CChardRhonabwy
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

    private struct Header: Decodable {
        var alg: String
        var kid: String?
        var crit: [String]?
    }

    /// What the token says, when it is of somebody we know.
    package func claims(_ token: String) async throws -> Claims {
        let parts = token.split(separator: ".", omittingEmptySubsequences: false)
        guard token.utf8.count <= Self.maxBytes, parts.count == 3, let data = Base64URL.decode(parts[0]),
            let header = try? JSONDecoder().decode(Header.self, from: data)
        else { throw TokenProblem("it is not a JWT") }
        guard header.crit == nil else { throw TokenProblem("it has an unsupported crit header") }
        guard try await candidates(header).contains(where: { Self.isSigned(token, by: $0) }) else {
            throw TokenProblem("it is not signed with a trusted key")
        }
        guard let body = Base64URL.decode(parts[1]), let claims = try? JSONDecoder().decode(Claims.self, from: body)
        else { throw TokenProblem("its claims are malformed") }
        return claims
    }

    /// - Parameter key: As JSON (RFC 7517).
    package static func isSigned(_ token: String, by key: String) -> Bool { chard_jws_is_signed(token, key) == 1 }

    /// The keys that may have signed it, as JSON.
    private func candidates(_ header: Header) async throws -> [String] {
        if let size = Self.digestSize(header.alg) {
            // RFC 7518 §3.2: the secret must be as long as the digest.
            return secrets.filter { $0.utf8.count >= size }.map {
                #"{"kty":"oct","k":"\#(Base64URL.encode(Data($0.utf8)))"}"#
            }
        }
        guard let type = Self.keyType(header.alg), let keys else {
            throw TokenProblem("its signing algorithm \(header.alg.prefix(20)) is not allowed")
        }
        return await keys.keys(header.kid)
            .filter { $0.type == type && ($0.algorithm == nil || $0.algorithm == header.alg) }
            .map(\.json)
    }

    private static func digestSize(_ algorithm: String) -> Int? {
        switch algorithm {
        case "HS256": 32
        case "HS384": 48
        case "HS512": 64
        default: nil
        }
    }

    private static func keyType(_ algorithm: String) -> String? {
        switch algorithm {
        case "RS256", "RS384", "RS512", "PS256", "PS384", "PS512": "RSA"
        case "ES256", "ES384", "ES512": "EC"
        case "EdDSA": "OKP"
        default: nil
        }
    }
}
