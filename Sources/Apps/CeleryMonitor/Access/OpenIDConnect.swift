import ChardHTTP
import ChardIO
import ChardMonitorModel
import ChardWeb
import Foundation
import Logging

/// Login at an OpenID Connect provider: authorization code with PKCE (OpenID Connect Core 1.0 §3.1, RFC 7636).
actor OpenIDConnect {
    /// What the browser keeps between leaving for the provider and coming back, signed.
    struct Attempt: Codable, Sendable {
        var state: String
        var nonce: String
        /// PKCE's code verifier.
        var verifier: String
        /// Where to go then, below the prefix.
        var next: String
        /// Seconds since 1970.
        var until: Double
    }

    private struct Provider {
        var authorization: String
        var token: String
        var keys: KeySet
        /// Nil: it has none, or not by https.
        var userInfo: String?
        /// The secret goes in the form rather than in a header.
        var postsSecret: Bool
        var fetched: Double
    }

    private static let lifetime = 3600.0

    private let settings: OIDCSettings
    private let logger: Logger
    private var provider: Provider?

    init(_ settings: OIDCSettings, logger: Logger) {
        self.settings = settings
        self.logger = logger
    }

    /// The address at the provider to which the browser goes, and what it is to bring back.
    func begin(next: String, callback: String) async throws -> (url: String, attempt: Attempt) {
        let provider = try await found()
        let attempt = Attempt(
            state: Self.random(),
            nonce: Self.random(),
            verifier: Self.random(),
            next: next,
            until: WallClock.seconds + 600
        )
        let challenge = Base64URL.encode(Data(Digest.sha256(Array(attempt.verifier.utf8))))
        let query = Format.form([
            ("response_type", "code"), ("client_id", settings.clientID), ("redirect_uri", callback),
            ("scope", settings.scopes.joined(separator: " ")), ("state", attempt.state), ("nonce", attempt.nonce),
            ("code_challenge", challenge), ("code_challenge_method", "S256"),
        ])
        return ("\(provider.authorization)\(provider.authorization.contains("?") ? "&" : "?")\(query)", attempt)
    }

    /// Who came back.
    ///
    /// - Throws: `TokenProblem` when he may not come in.
    func finish(_ attempt: Attempt, code: String, callback: String) async throws -> Identity {
        let provider = try await found()
        let (token, access) = try await exchange(attempt, code, callback, provider)
        let claims = try await TokenVerifier(secrets: [], keys: provider.keys).claims(token)
        let (id, now) = (settings.clientID, WallClock.seconds)
        if let problem = claims.problem(issuer: settings.issuer, audience: [id], now: now) {
            throw TokenProblem("the provider's token is invalid: \(problem)")
        }
        let isShared = claims.texts("aud", splitting: false).count > 1
        guard claims.text("azp").map({ $0 == id }) ?? !isShared else {
            throw TokenProblem("the provider's token was issued to another client")
        }
        guard claims.text("nonce") == attempt.nonce else {
            throw TokenProblem("the provider's token is not for this login")
        }
        return try admitted(await completed(claims, access, provider))
    }

    /// With what the provider tells of the person beside the token (OpenID Connect Core 1.0 §5.3), when the token lacks
    /// what the settings look at. Without an answer the token's claims alone count, which never admit more.
    private func completed(_ claims: Claims, _ access: String?, _ provider: Provider) async -> Claims {
        guard let url = provider.userInfo, let access, settings.needsMore(than: claims) else { return claims }
        do {
            let info = Claims(
                try await JSONFetch.object(
                    HTTPCall(
                        method: "GET",
                        url: url,
                        headers: [(name: "authorization", value: "Bearer \(access)")],
                        body: [],
                        timeout: .seconds(5),
                        maxBytes: 1 << 20
                    ).using(settings.client)
                )
            )
            guard let subject = claims.text("sub"), info.text("sub") == subject else {
                throw MonitorError("the response is for a different user")
            }
            return claims.completed(by: info)
        } catch {
            logger.warning("monitor: login with \(settings.issuer): the userinfo request failed: \(error)")
            return claims
        }
    }

    /// Addresses, domains and groups are compared whole and exactly.
    private func admitted(_ claims: Claims) throws -> Identity {
        let email = claims.email(trustsUnverified: settings.trustsUnverified)
        let parts = email?.split(ascii: "@", omittingEmptySubsequences: false) ?? []
        let domain = parts.count == 2 ? String(parts[1]) : nil
        let name = settings.roles.name(claims)
        let isAdmitted =
            email.map(settings.emails.containsExactly) ?? false
            || domain.map(settings.domains.containsExactly) ?? false
            || claims.roles(settings.roles.claim).contains(where: settings.groups.containsExactly)
        guard isAdmitted, let role = settings.roles.role(claims, also: email) else {
            throw TokenProblem(
                "\(name) is not allowed to log in; ask an operator to grant a role in monitor.access.oidc"
            )
        }
        let approves = settings.approvers.roles(
            claims,
            groups: settings.roles.claim,
            trustsUnverified: settings.trustsUnverified
        )
        return Identity(name: name, role: role, method: .oidc, approves: approves)
    }

    private func exchange(
        _ attempt: Attempt,
        _ code: String,
        _ callback: String,
        _ provider: Provider
    ) async throws -> (id: String, access: String?) {
        var fields = [
            ("grant_type", "authorization_code"), ("code", code), ("redirect_uri", callback),
            ("code_verifier", attempt.verifier),
        ]
        var headers = [("content-type", "application/x-www-form-urlencoded")]
        // Who we are is told in one place: some providers refuse a second (RFC 6749 §2.3).
        if let secret = settings.clientSecret, !provider.postsSecret {
            // RFC 6749 §2.3.1: both are encoded as in a form first.
            let pair = "\(Format.formValue(settings.clientID)):\(Format.formValue(secret))"
            headers.append(("authorization", "Basic \(Data(pair.utf8).base64EncodedString())"))
        } else {
            fields.append(("client_id", settings.clientID))
            if let secret = settings.clientSecret { fields.append(("client_secret", secret)) }
        }
        do {
            let answer = try await JSONFetch.object(
                HTTPCall(
                    method: "POST",
                    url: provider.token,
                    headers: headers.map { (name: $0.0, value: $0.1) },
                    body: Array(Format.form(fields).utf8),
                    timeout: .seconds(10),
                    maxBytes: 1 << 20
                ).using(settings.client)
            )
            guard case .string(let token) = answer["id_token"] else {
                throw MonitorError("the response has no id_token")
            }
            guard case .string(let access) = answer["access_token"] else { return (token, nil) }
            return (token, access)
        } catch {
            logger.warning("monitor: login with \(settings.issuer): the code exchange failed: \(error)")
            throw TokenProblem("the provider did not confirm the login; try again")
        }
    }

    /// What the provider says of itself (OpenID Connect Discovery 1.0 §4).
    private func found() async throws -> Provider {
        if let provider, WallClock.seconds - provider.fetched < Self.lifetime { return provider }
        let base = settings.issuer.hasSuffix("/") ? String(settings.issuer.dropLast()) : settings.issuer
        do {
            let found = Claims(try await JSONFetch.get("\(base)/.well-known/openid-configuration", settings.client))
            guard found.text("issuer") == settings.issuer else {
                throw MonitorError("the discovery document names a different issuer")
            }
            guard let authorization = found.text("authorization_endpoint"), let token = found.text("token_endpoint"),
                let keys = found.text("jwks_uri"), [authorization, token, keys].allSatisfy(HostName.isSecure)
            else { throw MonitorError("an endpoint is missing or does not use HTTPS") }
            let methods = found.texts("token_endpoint_auth_methods_supported")
            let made = Provider(
                authorization: authorization,
                token: token,
                keys: KeySet(url: keys, client: settings.client, logger: logger),
                userInfo: found.text("userinfo_endpoint").flatMap { HostName.isSecure(url: $0) ? $0 : nil },
                postsSecret: methods.contains("client_secret_post") && !methods.contains("client_secret_basic"),
                fetched: WallClock.seconds
            )
            provider = made
            return made
        } catch {
            logger.error("monitor: login with \(settings.issuer): \(error)")
            if let provider { return provider }
            throw PageError.unavailable(
                "The login provider \(settings.issuer) is unavailable. See the monitor's log for details."
            )
        }
    }

    private static func random() -> String {
        Base64URL.encode(Data((0..<32).map { _ in UInt8.random(in: 0...255) }))
    }
}
