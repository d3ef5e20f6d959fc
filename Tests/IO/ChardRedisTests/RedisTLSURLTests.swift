import Testing

@testable import ChardIO
@testable import ChardRedis

/// How the URL of a Redis asks for TLS.
@Suite struct RedisTLSURLTests {
    private static let files = TLSSettings(authorityPath: "/ca.pem", certificatePath: "/c.pem", keyPath: "/k.pem")

    @Test(arguments: [
        ("rediss://h", TLSSettings()),
        ("rediss://h?ssl_ca_certs=%2Fca.pem&ssl_certfile=/c.pem&ssl_keyfile=/k.pem", files),
        ("rediss://h?ssl_cert_reqs=CERT_REQUIRED", TLSSettings()),
        ("rediss://h?ssl_cert_reqs=optional", TLSSettings()),
        ("rediss://h?ssl_cert_reqs=CERT_NONE", TLSSettings(verifiesPeer: false)),
        ("rediss://h?ssl_cert_reqs=none", TLSSettings(verifiesPeer: false)),
        ("rediss://h?ssl_check_hostname=False", TLSSettings(verifiesHostname: false)),
        ("rediss://h?ssl_check_hostname=&ssl_ca_certs=", TLSSettings()),
        ("redis://h?ssl=true", TLSSettings()),
        ("redis://h?ssl=0", nil),
        ("rediss+cluster://a,b/0?ssl_cert_reqs=none", TLSSettings(verifiesPeer: false)),
        ("redis+cluster://a,b/0", nil),
        (
            "sentinel://a;sentinel://b/0?master_name=m&ssl=true&ssl_check_hostname=no",
            TLSSettings(verifiesHostname: false)
        ),
        ("sentinel://a?master_name=m", nil),
    ])
    func read(text: String, tls: TLSSettings?) throws {
        let url = try RedisURL(text)
        #expect(url.tls == tls)
        #expect(url.ignoredParameters.isEmpty)
        #expect((try RedisURL(url.description).tls != nil) == (tls != nil))
    }

    @Test func sentinelsMayDoWithout() throws {
        for (end, tls) in [("", TLSSettings()), ("&sentinel_ssl=false", nil), ("&sentinel_ssl=true", TLSSettings())] {
            let url = try RedisURL("sentinel://a?master_name=m&ssl=true\(end)")
            guard case .sentinel(let sentinels) = url.endpoint else { return #expect(Bool(false)) }
            #expect(sentinels.tls == tls && url.tls != nil)
        }
    }

    @Test func descriptionsHideThePassword() throws {
        #expect("\(try RedisURL("rediss://u:SECRET@h:1/2?ssl_ca_certs=/ca.pem"))" == "rediss://u:**@h:1/2")
        #expect("\(try RedisURL("rediss+cluster://:SECRET@a,b"))" == "rediss+cluster://:**@a:6379,b:6379/0")
    }

    @Test(arguments: [
        ("rediss://u:SECRET@h?ssl_cert_reqs=maybe", "ssl_cert_reqs must be required, optional or none"),
        ("rediss://u:SECRET@h?ssl_keyfile=/k.pem", "ssl_keyfile needs ssl_certfile as well"),
        ("redis://u:SECRET@h?ssl_cert_reqs=required", "ssl_cert_reqs needs TLS; start the URL with rediss"),
        ("redis+cluster://u:SECRET@h?ssl_ca_certs=/ca.pem", "ssl_ca_certs needs TLS"),
        ("sentinel://u:SECRET@h?master_name=m&ssl_ca_certs=/ca.pem", "add ssl=true to sentinel://"),
        ("rediss+cluster://u:SECRET@a;redis+cluster://b", "all servers in one URL must use rediss+cluster://"),
    ])
    func refused(text: String, reason: String) {
        let error = #expect(throws: ConnectionURLError.self) { try RedisURL(text) }
        #expect(error?.description.contains(reason) == true)
        #expect(error?.description.contains("SECRET") == false)
    }
}
