import ChardConfig
import ChardIO
import Logging

/// The issuer whose JSON Web Tokens a server accepts, and the keys that verify them.
package struct JWTTrust: Sendable {
    /// The shared secrets that verify tokens signed with an HMAC.
    package let secrets: [String]
    /// The URL of the issuer's public keys (JWKS).
    package let keysURL: String?
    private let client: HTTPClientSettings
    /// The required value of the `iss` claim.
    package let issuer: String
    /// The `aud` claim must contain one of these values.
    package let audience: Set<String>

    /// Returns nil if the section is missing or invalid.
    package init?(reading reader: SettingsReader) {
        let keys = ConfigKeys.JWTTrustKeys.self
        secrets = reader.values(keys.secrets)?.map(\.text) ?? []
        keysURL = reader.text(keys.keysURL)?.text
        client = reader.httpClient(keys.keysURL, url: keysURL)
        let issuer = reader.text(keys.issuer)?.text
        let audience = reader.values(keys.audience)?.map(\.text) ?? []

        guard !secrets.isEmpty || keysURL != nil else {
            if !reader.names.isEmpty { reader.problem("is missing; set either jwks_url or secrets", keys.keysURL) }
            return nil
        }

        if secrets.contains(where: { $0.utf8.count < 32 }) {
            reader.problem("must have at least 32 characters each", keys.secrets)
        }
        if let keysURL, !HostName.isSecure(url: keysURL) { reader.problem("must begin with https://", keys.keysURL) }
        guard let issuer, !audience.isEmpty else {
            reader.problem(
                "is missing; without it, tokens issued for other services would be accepted",
                issuer == nil ? keys.issuer : keys.audience
            )
            return nil
        }
        self.issuer = issuer
        self.audience = Set(audience)
    }

    /// Makes a verifier. Use one per process, because it caches the issuer's public keys.
    package func verifier(logger: Logger) -> TokenVerifier {
        TokenVerifier(secrets: secrets, keys: keysURL.map { KeySet(url: $0, client: client, logger: logger) })
    }
}

extension ConfigKeys {
    package enum JWTTrustKeys {
        static let secrets = ConfigKey("secrets", "Secrets for HS256, HS384 and HS512, each at least 32 characters.")
        static let keysURL = ConfigKey("jwks_url", "The https:// URL of the public keys (JWKS).")
        static let issuer = ConfigKey("issuer", "The required value of the iss claim.")
        static let audience = ConfigKey("audience", "The accepted audiences. The aud claim must contain one of them.")
        package static let all = [secrets, keysURL, issuer, audience, TLS.block]
    }
}
