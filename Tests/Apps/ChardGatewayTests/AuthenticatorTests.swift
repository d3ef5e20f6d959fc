import CeleryWorker
import ChardIO
import ChardWeb
import Foundation
import Synchronization
import Testing

@testable import ChardGateway

@Suite struct AuthenticatorTests {
    private static let secret = "a secret of at least 32 characters"
    private static let token = "the static key of the shop"
    private let now = WallClock.seconds.rounded(.down)

    private func authenticator(findKey: @escaping @Sendable (String) -> APIKey? = { _ in nil }) throws -> Authenticator
    {
        let settings = try AccessFixture.settings(
            """
            jwt: {secrets: [\(Self.secret)], issuer: id, audience: gateway, max_lifetime: 10m}
            clients:
              shop: {token: "\(TokenDigest(of: Self.token).setting)", subjects: ["system:shop"]}
              bank: {}
            """
        )
        return Authenticator(settings.access, logger: Logger(label: "test"), findKey: findKey)
    }

    private func jwt(_ changes: CeleryMap = [:], secret: String = secret) -> String {
        let claims: CeleryMap = ["iss": "id", "aud": "gateway", "sub": "system:shop", "exp": .double(now + 300)]
        let parts = [["alg": "HS256"], CeleryValue.map(claims.merging(changes) { $1 })]
        let text = parts.map { Base64URL.encode(Data(JSONWriter.bytes($0))) }.joined(separator: ".")
        return "Bearer \(text).\(Base64URL.encode(Data(Digest.hmac(Array(text.utf8), key: Array(secret.utf8)))))"
    }

    private func denial(_ authenticator: Authenticator, _ header: String?, after seconds: Double = 0) async -> String {
        let problem = await AccessFixture.problem {
            _ = try await authenticator.client(for: header, now: now + seconds)
        }
        #expect(problem?.kind == .unauthenticated)
        return problem?.detail ?? ""
    }

    @Test func aStaticKeyIsComparedWithItsDigest() async throws {
        let authenticator = try authenticator()
        #expect(try await authenticator.client(for: "bearer  \(Self.token)", now: now).name == "shop")
        let digest = TokenDigest(of: Self.token).setting
        for header in [
            nil, "", "Bearer", "Bearer ", "Basic \(Self.token)", "Bearer \(digest)", "Bearer ..", "Bearer é",
        ] {
            #expect(await !denial(authenticator, header).isEmpty)
        }
    }

    @Test func aStoredKeyWorksUntilASecondAfterItsRevocation() async throws {
        let (key, secret) = APIKey.make(client: "bank", note: "", lifetime: nil)
        let isRevoked = Atomic(false)
        let authenticator = try authenticator { id in
            id == key.id && !isRevoked.load(ordering: .relaxed) ? APIKey(id: id, json: key.json) : nil
        }
        #expect(!String(decoding: key.json, as: UTF8.self).contains(secret.suffix(64)))
        #expect(try await authenticator.client(for: "Bearer \(secret)", now: now).name == "bank")
        #expect(await denial(authenticator, "Bearer \(secret.dropLast())x").contains("unknown or revoked"))
        isRevoked.store(true, ordering: .relaxed)
        #expect(try await authenticator.client(for: "Bearer \(secret)", now: now + 0.999).name == "bank")
        #expect(await denial(authenticator, "Bearer \(secret)", after: 1).contains("unknown or revoked"))
    }

    @Test func aStoredKeyEndsWithItsLifetimeOrItsClient() async throws {
        let short = APIKey.make(client: "bank", note: "", lifetime: .seconds(3600))
        #expect(
            await denial(try authenticator { _ in short.key }, "Bearer \(short.secret)", after: 7200).contains(
                "expired"
            )
        )
        let orphan = APIKey.make(client: "gone", note: "", lifetime: nil)
        #expect(
            await denial(try authenticator { _ in orphan.key }, "Bearer \(orphan.secret)").contains("gateway.clients")
        )
    }

    @Test func aJWTActsAsTheClientOfItsSubjectUntilItExpires() async throws {
        let authenticator = try authenticator()
        #expect(try await authenticator.client(for: jwt(), now: now + 359.999).name == "shop")
        #expect(await denial(authenticator, jwt(), after: 360).contains("expired"))
    }

    @Test func otherJWTsAreRejected() async throws {
        let authenticator = try authenticator()
        let cases: [(CeleryMap, String)] = [
            (["sub": "bank"], "no client lists"), (["sub": nil], "no sub claim"), (["aud": "monitor"], "audience"),
            (["iss": "other"], "issuer"), (["exp": nil], "no expiry"), (["exp": .double(now + 3600)], "more than 10m"),
            (["exp": .double(now + 3600)], "gateway.jwt.max_lifetime"), (["nbf": "4102444800"], "not a number"),
            (["sub": 7], "no client lists \"7\""), (["aud": ["gateway": true]], "audience"),
        ]
        for (changes, reason) in cases {
            #expect(await denial(authenticator, jwt(changes)).contains(reason), "\(reason)")
        }
        #expect(await denial(authenticator, jwt(secret: Self.secret + "!")).contains("not signed"))
    }
}
