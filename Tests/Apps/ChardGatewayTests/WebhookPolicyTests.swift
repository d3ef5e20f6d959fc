import CeleryWorker
import ChardIO
import Testing

@testable import ChardGateway

/// None of these tests opens a socket or looks up a name.
struct WebhookPolicyTests {
    private static let secret = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"

    private func policy(_ entries: String...) -> WebhookPolicy {
        var policy = WebhookPolicy()
        policy.allowed = entries.compactMap { WebhookURL($0, isPattern: true) }
        #expect(policy.allowed.count == entries.count)
        return policy
    }

    /// The example of the Standard Webhooks libraries.
    @Test func signatureMatchesTheStandard() throws {
        let signer = try #require(WebhookSigner(secret: Self.secret))
        let body = Array(#"{"test": 2432232314}"#.utf8)
        let signature = signer.signature(id: "msg_p5jXN8AQM9LWM0D4loKWxJek", time: 1_614_265_330, body: body)
        #expect(signature == "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=")
    }

    @Test(arguments: [
        "", "whsec_", "whsec_c2hvcnQ=", "MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw",
        "whsec_" + String(repeating: "!", count: 32),
    ])
    func weakSecretsAreRejected(secret: String) { #expect(WebhookSigner(secret: secret) == nil) }

    @Test(arguments: [
        ("https://shop.example/hooks", true), ("https://SHOP.example:443/hooks/a/b?x=/../1", true),
        ("https://shop.example/hooks-admin", false), ("https://shop.example/", false),
        ("https://shop.example?/hooks", false),
        ("http://shop.example/hooks", false), ("https://shop.example:8443/hooks", false),
        ("https://shop.example.other.test/hooks", false), ("https://a.shop.example/hooks", false),
        ("https://a.b.partner.example/x", true), ("https://partner.example/", false),
        ("https://notpartner.example/", false),
        ("http://[::1]:81/x", true), ("http://[::1]/x", false),
    ])
    func destinationsMustBeCovered(text: String, isAllowed: Bool) throws {
        let policy = policy("https://shop.example/hooks", "https://*.partner.example", "http://[::1]:81/")
        #expect(policy.allows(try #require(WebhookURL(text))) == isAllowed)
    }

    @Test(arguments: [
        "", "shop.example/hooks", "ftp://shop.example/", "https://", "https:///hooks", "https://shop.example:/",
        "https://shop.example:0/", "https://shop.example:65536/", "https://shop.example:+443/",
        "https://*.partner.example/",
        "https://shop.example@other.test/", "https://shop.example:443@other.test/",
        "https://other.test#.partner.example/",
        "https://other.test\\.partner.example/", "https://other.test%2f.partner.example/", "https://shop..example/",
        "https://[::1/", "https://[shop.example]/", "https://[::1]x/", "https://shöp.example/",
        "https://shop.example/a b",
        "https://shop.example/hooks\r\nX: y", "https://shop.example/hooks/../admin",
        "https://shop.example/hooks/.%2E/admin",
        "https://shop.example/hooks/..;/admin", "https://shop.example/hooks/a%2F..%2F..",
        "https://shop.example/hooks/%252e%252e/",
        "https://shop.example/" + String(repeating: "a", count: 2000),
    ])
    func ambiguousURLsAreRejected(text: String) { #expect(WebhookURL(text) == nil) }

    @Test(arguments: [
        ("93.184.216.34", true), ("172.32.0.1", true), ("2606:2800:220:1::1", true), ("10.1.2.3", true),
        ("10.2.0.1", false), ("127.0.0.1", false), ("0.0.0.0", false), ("169.254.1.1", false), ("172.31.0.1", false),
        ("192.168.1.1", false), ("100.100.0.1", false), ("224.0.0.1", false), ("255.255.255.255", false),
        ("::1", false),
        ("::", false), ("::ffff:127.0.0.1", false), ("fe80::1%eth0", false), ("fd00::1", false), ("ff02::1", false),
        ("64:ff9b::7f00:1", false), ("2002:7f00:1::", false), ("nonsense", false),
    ])
    func aNameMustResolveToAPublicOrListedAddress(address: String, isAllowed: Bool) throws {
        var policy = policy("https://shop.example")
        policy.networks = [try #require(IPNetwork("10.1.0.0/16"))]
        #expect(policy.allows(address: address, of: try #require(WebhookURL("https://shop.example/"))) == isAllowed)
    }

    @Test func anAddressThatTheOperatorWroteIsTrusted() throws {
        let url = try #require(WebhookURL("http://10.0.0.5/"))
        #expect(policy("http://10.0.0.5").allows(address: "10.0.0.5", of: url))
        #expect(!policy("http://*.0.0.5").allows(url))
    }

    @Test func retriesFollowTheScheduleAndEnd() throws {
        var policy = WebhookPolicy()
        policy.retry = [.seconds(10), .seconds(100)]
        #expect(
            (Duration.seconds(10) ... .seconds(12)).contains(
                try #require(policy.delay(afterAttempt: 1, requested: nil))
            )
        )
        #expect(try #require(policy.delay(afterAttempt: 2, requested: .zero)) >= .seconds(100))
        #expect(policy.delay(afterAttempt: 1, requested: .seconds(86_400)) == .seconds(3600))
        #expect(policy.delay(afterAttempt: 3, requested: .seconds(1)) == nil)
    }

    @Test func aLargeResourceIsLeftOut() throws {
        let large: CeleryValue = ["result": .string(String(repeating: "x", count: 1 << 20))]
        let body = try JSONParser.parse(WebhookWatch.body(WebhookSubject(.task, "7"), large))
        #expect(body["id"] == "7" && body["type"] == "task.ended" && body["data"]?.isNull == true)
    }
}
