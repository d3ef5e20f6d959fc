import CeleryWorker
import ChardIO
import ChardWeb
import Synchronization

/// Finds the client of a bearer token: a static key, a key in Redis, or a JWT.
final class Authenticator: Sendable {
    /// The result of checking a valid token.
    private struct Verdict {
        let client: GatewayClient
        /// The time until which the token need not be checked again, in seconds since 1970.
        let validUntil: Double
    }

    /// A revoked key works for this many seconds at most.
    private static let keyCacheSeconds = 1.0
    /// A JWT works for at most this many seconds after its signing key has left the key set.
    private static let jwtCacheSeconds = 60.0
    private static let maxCached = 10_000
    /// The clocks of issuer and gateway may differ by this many seconds.
    private static let leewaySeconds = 60.0
    /// Revoked and wrong keys get the same response, so that it does not reveal which IDs exist.
    private static let unknownKey = Problem(.unauthenticated, "the API key is unknown or revoked; ask for a new key")

    private let settings: AccessSettings
    private let timeout: Duration
    private let clock: any EngineClock
    private let findKey: @Sendable (String) async throws -> APIKey?
    private let verifier: TokenVerifier?
    /// The cache holds only valid tokens, so unauthenticated callers cannot fill it.
    private let cache = Mutex<[TokenDigest: Verdict]>([:])

    init(
        _ settings: AccessSettings,
        logger: Logger,
        timeout: Duration = .seconds(30),
        clock: any EngineClock = SystemClock(),
        findKey: @escaping @Sendable (String) async throws -> APIKey?
    ) {
        self.settings = settings
        self.timeout = timeout
        self.clock = clock
        self.findKey = findKey
        verifier = settings.jwt?.trust.verifier(logger: logger)
    }

    /// - Parameter authorization: The `Authorization` header.
    /// - Throws: A 401 `Problem`, or `RedisError` if a key cannot be looked up.
    func client(for authorization: String?, now: Double) async throws -> GatewayClient {
        guard let token = authorization.flatMap(Self.bearerToken) else {
            throw Problem(
                .unauthenticated,
                "the request has no bearer token; send the header Authorization: Bearer KEY"
            )
        }

        let digest = TokenDigest(of: token)
        if let client = settings.tokens[digest] { return client }
        if let cached = cache.withLock({ $0[digest] }), now < cached.validUntil { return cached.client }

        let verdict: Verdict
        if let id = APIKey.id(in: token) {
            verdict = try await check(key: id, digest: digest, now: now)
        } else if let verifier, let jwt = settings.jwt, token.utf8.contains(UInt8(ascii: ".")) {
            verdict = try await check(jwt: token, verifier: verifier, settings: jwt, now: now)
        } else {
            throw Self.unknownKey
        }

        cache.withLock { cache in
            if cache.count >= Self.maxCached { cache.removeAll(keepingCapacity: true) }
            cache[digest] = verdict
        }
        return verdict.client
    }

    private static func bearerToken(_ header: String) -> String? {
        let scheme = "bearer ".utf8
        let lowercaseBit: UInt8 = 0x20
        guard header.utf8.starts(with: scheme, by: { ($0 | lowercaseBit) == $1 }) else { return nil }
        let token = header.utf8.dropFirst(scheme.count).drop { $0 == UInt8(ascii: " ") }
        return String(decoding: token, as: UTF8.self)
    }

    private func check(key id: String, digest: TokenDigest, now: Double) async throws -> Verdict {
        guard let key = try await findKey(id), key.digest == digest else { throw Self.unknownKey }
        let expiry = key.expires?.secondsSince1970 ?? .infinity
        guard now < expiry else { throw Problem(.unauthenticated, "the API key \(id) has expired; ask for a new key") }
        guard let client = settings.clients[key.client] else {
            throw Problem(
                .unauthenticated,
                "the API key \(id) belongs to \(key.client), which is not in gateway.clients"
            )
        }
        return Verdict(client: client, validUntil: min(expiry, now + Self.keyCacheSeconds))
    }

    private func check(
        jwt token: String,
        verifier: TokenVerifier,
        settings jwt: JWTSettings,
        now: Double
    ) async throws -> Verdict {
        func invalid(_ reason: String) -> Problem { Problem(.unauthenticated, "the token is invalid: \(reason)") }

        let claims: Claims
        do {
            claims = try await withDeadline(timeout, "fetching the signing keys", clock: clock) {
                try await verifier.claims(token)
            }
        } catch let problem as TokenProblem {
            throw invalid(problem.description)
        } catch let outage as KeySet.Unavailable {
            throw Problem(.unavailable, outage.description)
        }

        if let reason = claims.problem(issuer: jwt.trust.issuer, audience: jwt.trust.audience, now: now) {
            throw invalid(reason)
        }
        let maxLifetimeSeconds = jwt.maxLifetime.secondsValue + Self.leewaySeconds
        guard let expiry = claims.number("exp"), expiry - now <= maxLifetimeSeconds else {
            throw invalid(
                "it is valid for more than \(jwt.maxLifetime.settingText); issue shorter-lived tokens, or raise "
                    + "gateway.jwt.max_lifetime"
            )
        }

        guard let subject = claims.name(jwt.subjectClaim) else { throw invalid("it has no \(jwt.subjectClaim) claim") }
        // A dictionary also finds a canonically equivalent string, which is another subject.
        guard let client = settings.subjects[subject], Set(settings.subjects.keys).containsExactly(subject) else {
            throw invalid("no client lists \"\(subject.prefix(200))\" in its subjects")
        }
        return Verdict(client: client, validUntil: min(expiry, now + Self.jwtCacheSeconds))
    }
}
