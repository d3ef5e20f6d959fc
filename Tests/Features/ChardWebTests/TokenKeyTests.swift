import ChardHTTP
import ChardIO
import Foundation
import Logging
import Testing

@testable import ChardWeb

/// The checks that Chard adds to cjose. Every example carries a mathematically valid signature, made with `openssl`.
@Suite struct TokenKeyTests {
    private static let p256 = [
        "kty": "EC", "crv": "P-256", "x": "jc-ZVfh36O7Q9WBiUkk058Jxt_sRy8tUtv65-0-ThTA",
        "y": "TE31DM-JdjG5dPnPqkwSSEDcdBbp6qKuLycTKW2eANM",
    ]
    private static let es256 =
        "eyJhbGciOiJFUzI1NiJ9.eyJzdWIiOiJ4In0.1F--JAp97H9AX_iiyO-nnYptGSYUIJhW69CbueeUqQfrX4i8PizrrjRp4PJ"
        + "q-r1KvpUzduMPqlcPt14BufrzAA"
    private static let secret = String(repeating: "s", count: 64)

    private func key(_ members: [String: String]) -> PublicKey? {
        PublicKey(.object(members.mapValues(ClaimValue.string)))
    }

    private func accepts(_ token: String, _ members: [String: String]) throws -> Bool {
        try #require(key(members)).hasSigned(try #require(SignedToken(token)))
    }

    private func hs256(header: String) -> String {
        let signed = Base64URL.encode(Data(header.utf8)) + ".e30"
        return signed + "." + Base64URL.encode(Data(Digest.hmac(Array(signed.utf8), key: Array(Self.secret.utf8))))
    }

    @Test func aTokenIsNotJudgedWithoutTheIssuersKeys() async {
        let keys = KeySet(url: "not a URL", client: HTTPClientSettings(), logger: Logger(label: "test"))
        await #expect(throws: KeySet.Unavailable.self) {
            try await TokenVerifier(secrets: [], keys: keys).claims(Self.es256)
        }
    }

    @Test func ed448IsVerified() throws {
        let x = "7dKt3FeYCqhbnkDBXyBrBjECzXZtQtSgdKFIo4N_-0zmG5uTXpIKBBDRyIwMAckfr96IpcH2KhWA"
        let token =
            "eyJhbGciOiJFZERTQSJ9.eyJzdWIiOiJ4In0.gvxF05Gahl_6dTjNFrpEGOOAWLKgf3DhCiV1Fnqj8JOvkogy29YW37WMYCI"
            + "7hQ0ti6wnhHfprnQAXmQiGk8x_VsH1wxFqI7HqsAZ1bE0o02ti4L5ZDsHpIRMCmrn4RXzX5RXsfOFnwU8qdJ0pkV1dz8A"
        let key = ["kty": "OKP", "crv": "Ed448", "x": x]
        #expect(try accepts(token, key))
        #expect(try !accepts(token.replacing("eyJzdWIiOiJ4In0", with: "e30"), key))
    }

    @Test func shortRSAKeysAreRejected() throws {
        let n =
            "ovagfKodg0TGE4Z26itO1s6VrzoVy44Bpk2w72qD2-D53FCUBeZ1ZzLrSKNfwnQ8_pwwbXugUPChp_5wXvXoSRuHBTUhVnpu"
            + "2f6OVjcbuDyKYCxIA_ldBJxxFfZQHI9oB14KEGvAq9Dmb7FfGfEBU8lWlWm_Oos6Q175CqF8MNk"
        let token =
            "eyJhbGciOiJSUzI1NiJ9.eyJzdWIiOiJ4In0.LsxLxhJMzENFD9XfeV9JgW8nmaQDoEBqGk0oSlSz1foKD0PYkN-uPtFmJEf"
            + "JIXXzKDDf7aetFSJBdfhNOV16hyunpD1zuVOQjks2AO2zwopM0nD9fxP-nQ98ercnzIcMlZhFlzd2E--DQelxwnLLFRjnzWI"
            + "4q1L-0l1vBcEhI5E"
        // Leading zeros do not make a key longer.
        let padded = Base64URL.encode(Data(count: 128) + (try #require(Base64URL.decode(n))))
        for modulus in [n, padded] {
            let members = ["kty": "RSA", "n": modulus, "e": "AQAB"]
            #expect(try !accepts(token, members))
            #expect(key(members)?.weakness == "the issuer's RSA key has 1024 bits; at least 2048 are required")
        }
    }

    @Test func theAlgorithmMustFitTheKey() throws {
        let es384 =
            "eyJhbGciOiJFUzM4NCJ9.eyJzdWIiOiJ4In0.9Q_4U3K1m4hhLR49Iq4j3V2sCaHDGcZEcdW3awzWj6SPiEok56EPIhTRqgZ"
            + "-cIo4kRSoP5Z3YLcEMYwi0s5Rcg"
        #expect(try accepts(Self.es256, Self.p256))
        #expect(try !accepts(es384, Self.p256))
        #expect(try !accepts(es384, Self.p256.merging(["alg": "ES384"]) { $1 }))
        #expect(try !accepts(Self.es256, Self.p256.merging(["alg": "ES384"]) { $1 }))
        #expect(try !accepts(hs256(header: #"{"alg":"HS256"}"#), Self.p256))
    }

    @Test func paddedECDSASignaturesAreRejected() throws {
        let token = try #require(SignedToken(Self.es256))
        let padded = Data([0] + token.signature.prefix(32) + [0] + token.signature.suffix(32))
        let signed = String(decoding: token.signedPart, as: UTF8.self)
        #expect(try !accepts(signed + "." + Base64URL.encode(padded), Self.p256))
    }

    @Test func malformedKeysVerifyNothing() throws {
        #expect(key(["kty": "RSA", "n": "AAAA", "e": "AQAB"]) == nil)
        #expect(key(["kty": "RSA", "n": "AQAB"]) == nil)
        #expect(key(["kty": "EC", "crv": "P-256", "x": "AQAB"]) == nil)
        #expect(key(["kty": "OKP", "crv": "Ed25519", "x": "AQAB"]) == nil)
        #expect(key(["kty": "OKP", "crv": "X25519", "x": Self.p256["x"] ?? ""]) == nil)
        // This point is not on the curve.
        #expect(try !accepts(Self.es256, ["kty": "EC", "crv": "P-256", "x": "AQAB", "y": "AQAB"]))
    }

    @Test func malformedTokensAreRejected() async throws {
        let verifier = TokenVerifier(secrets: [Self.secret], keys: nil)
        let token = hs256(header: #"{"alg":"HS256"}"#)
        _ = try await verifier.claims(token)
        let headers = [#"{"alg":1}"#, "[]", #"{"alg":"HS256","alg":"HS512"}"#, #"{"alg":"HS512","alg":"HS256"}"#]
        let cut = (0..<token.count).map { String(token.prefix($0)) }
        for bad in cut + headers.map(hs256) + ["\0", "\0x", ".", "é", "AAAA", "\n"].map({ token + $0 }) {
            await #expect(throws: TokenProblem.self, "\(bad)") { try await verifier.claims(bad) }
        }
    }
}
