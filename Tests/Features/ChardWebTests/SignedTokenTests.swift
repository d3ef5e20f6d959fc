import Foundation
import Testing

@testable import ChardWeb

/// Tokens and keys made by another implementation (joserfc), for each kind of key.
@Suite struct SignedTokenTests {
    struct Example: Sendable, CustomTestStringConvertible {
        var algorithm: String
        var token: String
        var key: [String: ClaimValue]

        var testDescription: String { algorithm }
    }

    @Test(arguments: examples) func oneKeyIsRight(_ example: Example) throws {
        let key = try #require(PublicKey(.object(example.key)))
        #expect(key.hasSigned(try #require(SignedToken(example.token))))
        let parts = example.token.split(separator: ".")
        let other = Base64URL.encode(Data(#"{"sub":"y"}"#.utf8))
        #expect(!key.hasSigned(try #require(SignedToken("\(parts[0]).\(other).\(parts[2])"))))
        #expect(!key.hasSigned(try #require(SignedToken("\(parts[0]).\(parts[1])."))))
        for stranger in Self.examples where stranger.key != example.key {
            let key = try #require(PublicKey(.object(stranger.key)))
            #expect(!key.hasSigned(try #require(SignedToken(example.token))), "\(stranger.algorithm)")
        }
    }

    @Test func secretsSignToo() async throws {
        let secret = "a secret of at least thirty-two bytes"
        let token = "eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJ4In0.RyvEz7LjmyRcC3bbNER1Em58lQzF6iJb1VY9m6PDN_I"
        let verifier = TokenVerifier(secrets: ["another that is long enough, too: 32", secret], keys: nil)
        #expect(try await verifier.claims(token).text("sub") == "x")
        await #expect(throws: TokenProblem("it is not signed with a trusted key")) {
            try await TokenVerifier(secrets: [secret + "."], keys: nil).claims(token)
        }
        // It is unsigned, whatever it claims.
        let unsigned = "\(Base64URL.encode(Data(#"{"alg":"none"}"#.utf8))).\(token.split(separator: ".")[1])."
        await #expect(throws: TokenProblem.self) { try await verifier.claims(unsigned) }
    }

    @Test(arguments: [(nil, true), ("EdDSA", true), ("Ed25519", true), ("Ed448", false)] as [(String?, Bool)])
    func anEdwardsKeyHasTwoAlgorithmNames(_ named: String?, _ isAccepted: Bool) throws {
        let token =
            "eyJhbGciOiJFZDI1NTE5In0.eyJzdWIiOiJ4In0.g9CdehppcZ3ddBPAe8gqdtnBdvympQk22G6imMr-"
            + "O6A0QYAvPSvQhpJD-oT7k5Qis0-P95Mwi215UZX2KfAPCg"
        var members = ["kty": "OKP", "crv": "Ed25519", "x": "qSQm_0AoB-OpeGi-zZA1he1mgj6ATQiuqBg3jLU9PQA"]
        members["alg"] = named
        let key = try #require(PublicKey(.object(members.mapValues(ClaimValue.string))))
        #expect(key.hasSigned(try #require(SignedToken(token))) == isAccepted)
    }

    @Test(arguments: [
        (
            #"{"a": {"1": "example.org"}, "b": true, "c": ["x"], "d": false, "e": null, "f": [], "g": "no"}"#,
            ["a", "b", "c"]
        ),
        (#"["a", 42, 1.5, 9007199254740993]"#, ["42", "a"]), (#""a b""#, ["a", "b"]), ("42", ["42"]), ("true", []),
    ])
    func rolesAreReadInEveryForm(_ json: String, _ expected: [String]) throws {
        let claims = try JSONDecoder().decode(Claims.self, from: Data(#"{"roles": \#(json)}"#.utf8))
        #expect(claims.roles("roles").sorted() == expected)
    }

    @Test func keysForOtherUsesAreNone() {
        #expect(PublicKey(.object(["kty": .string("RSA"), "use": .string("enc")])) == nil)
        #expect(PublicKey(.object(["kty": .string("oct"), "k": .string("AAAA")])) == nil)
        #expect(PublicKey(.string("RSA")) == nil)
    }

    static let examples = [
        Example(
            algorithm: "RS256",
            token: "eyJhbGciOiJSUzI1NiJ9.eyJzdWIiOiJ4In0.Mvp5GSd6K9bXO0Xon-sd7i67GmbxCHekjqoTMqolYa4GWjlCw-_y8ifJTHh"
                + "FUQ9dAmDQTvA5fTGYEBb9mPDnafKhCpofunOzGfA9sokn8TX20nCcPKAplv1PAE6grKBUFbY4ewIJMTyUb0_E7V8BeySHTda"
                + "G_BnCsq7Ph6Nc6MCMLiEsIvfErHcdU2R5m0EQZxGf7Amtb0VGoRPKOX4lmz9v3STQGgx8YjLRe-m9KUtX3lVYnbt9U0TY8i4"
                + "NU2zM-5JSRdEFWN0wNeao0LdD7f6EyvSkuFIv_ZsSp0jUvQhGUXDW0FWiFt4nnJgwtRpSHoAz8INVGb-0qHs32G0rhQ",
            key: [
                "n": .string(
                    "skywS0Gw7EQka1yRRzOgdHw1G_AVEd1_A0oXeBdT2eicDnyn-4DNz4u9wImJJeLQuErDmIQFSWiclfTPuOepSx7lNLjRD_Vf"
                        + "uZGloAw10ZKPPn0q94BCbcLhbrdinStTgw0UJq4jDQUAILyCpcSx5uvz_yY2s1mTrbRq64_ifm68agxvQ3izX227qypIU6tO"
                        + "CNkzlvpMn7nwuY3ju_6D-hzG5bXmal1S4p-jldXJ2Acg7qUXIJEPc3vdIMYXYHNRm86moQIY2kXL1uL1YcUVAr8WQAuMJstX"
                        + "4hUA5x184p4i6PPm2uSYVoNncoS95KQ4L4_KV1iY4evqTNceKSvK5Q"
                ),
                "e": .string("AQAB"),
                "kty": .string("RSA"),
            ]
        ),
        Example(
            algorithm: "PS256",
            token: "eyJhbGciOiJQUzI1NiJ9.eyJzdWIiOiJ4In0.RhI0Fd-tMcTFU5GUH6fsyH0xqFE7U19Hj_IBKIMg4kOSC9QeqCiVayBpFh7"
                + "iCwQ0kR9reKVPqwturSV5Xd4n5EmjMni0wzk1HN5o5TieN1H1OlGzIdy1_5CKbIa_R1khtAnhl_EfCoYM3gA67pusVpwUfw0"
                + "RP-ipC0DTABhOlLCa5sOnArO7cHvINDohI5DEQZRRYA6WNx_FIATWl5DUkXFPeFaKHiOYyUWkD4-OVSGyeELo6L_LNKWNzwH"
                + "fRp47QCxTipu-HXspH0n2KtiWcxGVHuERktVxo2M1FInyj13g7ZKNn5-tYJGVh0yDZQftflT7fvHzdu7ihcqBjQDcqQ",
            key: [
                "n": .string(
                    "skywS0Gw7EQka1yRRzOgdHw1G_AVEd1_A0oXeBdT2eicDnyn-4DNz4u9wImJJeLQuErDmIQFSWiclfTPuOepSx7lNLjRD_Vf"
                        + "uZGloAw10ZKPPn0q94BCbcLhbrdinStTgw0UJq4jDQUAILyCpcSx5uvz_yY2s1mTrbRq64_ifm68agxvQ3izX227qypIU6tO"
                        + "CNkzlvpMn7nwuY3ju_6D-hzG5bXmal1S4p-jldXJ2Acg7qUXIJEPc3vdIMYXYHNRm86moQIY2kXL1uL1YcUVAr8WQAuMJstX"
                        + "4hUA5x184p4i6PPm2uSYVoNncoS95KQ4L4_KV1iY4evqTNceKSvK5Q"
                ),
                "e": .string("AQAB"),
                "kty": .string("RSA"),
            ]
        ),
        Example(
            algorithm: "ES256",
            token: "eyJhbGciOiJFUzI1NiJ9.eyJzdWIiOiJ4In0.S8kL6jwaGPQc_u44UJz9eclCbkXAt6ohAU7DfQOL3nyRg-76CLbGwPhyr8b"
                + "_Fh1yucLXOslU4TS2_ssajNQaNw",
            key: [
                "crv": .string("P-256"),
                "x": .string("j8uzC0p3gX55sXEQJsQzWr2-HYCsFf_Ahj5zfj4DDCs"),
                "y": .string("icHBkO9N1fSoNxY3db0U2I5Fp6dWBWpu3ZFB3vSDot8"),
                "kty": .string("EC"),
            ]
        ),
        Example(
            algorithm: "ES512",
            token: "eyJhbGciOiJFUzUxMiJ9.eyJzdWIiOiJ4In0.AJ6pIt9uDDVqyqEpA4AVsJyC41brb82KRNFVsbk2Wq5peOfF21b67ReDSRg"
                + "0SHOIRd25QTKqyAsDHZqrHfD4leGmAfruf_0Ay9w8VtW1hR6d9myjSU_t_JRo5FhT0m8RsIV_fZGaf2hjoSk3qJomyVn8qqO"
                + "8UVhMU-eLRNWx1t3fA9Ps",
            key: [
                "crv": .string("P-521"),
                "x": .string(
                    "ACEiWC7LPVkspo6G9lIzjsksZktESg8jmMytHbwWjHOt771OGkpLKXOAzG8AbLljwP9DuuYC-gEp0wIu3m9A0KnK"
                ),
                "y": .string(
                    "AcnVxEGE-owswbTMum4G1wpcm7gaPspP2skcq-B4LC8AM8N9v6OTxCmTwofgYt7X4KSkKNoCArYvUNXFA7iyhfP4"
                ),
                "kty": .string("EC"),
            ]
        ),
        Example(
            algorithm: "EdDSA",
            token: "eyJhbGciOiJFZERTQSJ9.eyJzdWIiOiJ4In0.-1jO3IxZEWFcEVwHu47xZRhgNVyFTynMdp9nu9kgsb3_M4d__tKu5Z4Ln1o"
                + "CUhU5oqza25XadKGZysPU61uhDw",
            key: [
                "crv": .string("Ed25519"),
                "x": .string("IPUSRWHwYl2NCmaFyayqOoz0bKsy4uFvg5YxvCpGTRg"),
                "kty": .string("OKP"),
            ]
        ),
    ]
}
