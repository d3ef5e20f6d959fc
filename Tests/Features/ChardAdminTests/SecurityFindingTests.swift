import ChardAdmin
import ChardIO
import Testing

@Suite struct SecurityFindingTests {
    @Test func aConnectionIsSafeOnlyWithTheCertificateAndTheNameVerified() {
        func finding(_ tls: TLSSettings?, isLocal: Bool = false) -> SecurityFinding {
            .connection("broker", tls: tls, isLocal: isLocal, isTested: true)
        }
        #expect(finding(TLSSettings()).level == .ok)
        #expect(finding(nil).level == .problem && finding(nil).fix.contains("amqps://"))
        #expect(finding(nil, isLocal: true).level == .note)
        var tls = TLSSettings()
        tls.verifiesHostname = false
        #expect(finding(tls).level == .problem && finding(tls).text.contains("name is not verified"))
        tls.verifiesPeer = false
        #expect(finding(tls).level == .problem && finding(tls).text.contains("certificate is not verified"))
    }

    @Test func tlsIsCalledVerifiedOnlyAfterAConnection() {
        let servers: [SecurityFinding] = [
            .ok("broker", ""), .unchecked("broker", CancellationError()), .ok("state", ""),
        ]
        #expect(SecurityFinding.reachedSettings(in: servers) == ["state"])
        let texts = [true, false].map {
            SecurityFinding.connection("broker", tls: TLSSettings(), isLocal: false, isTested: $0).text
        }
        #expect(texts == ["verified TLS", "the settings require TLS, but no connection was made to test it"])
    }

    @Test func secretsMayBeSharedOnlyWithTheirGroup() {
        func levels(_ mode: Int, _ path: String = "/etc/key") -> [SettingsCheck.Level] {
            SecurityFinding.secretFile(path, holding: "the key", mode: mode).map(\.level)
        }
        #expect(levels(0o600) == [] && levels(0o640) == [])
        #expect(levels(0o644) == [.problem] && levels(0o602) == [.problem])
        #expect(levels(0o444, "/run/secrets/key") == [.note] && levels(0o666, "/run/secrets/key") == [.problem])
    }

    @Test func aVirtualHostOfItsOwnLimitsBroadPermissions() {
        #expect(SecurityFinding.brokerUser("user app", virtualHost: "/", broad: ["read"]).level == .problem)
        #expect(SecurityFinding.brokerUser("user app", virtualHost: "shop", broad: ["read"]).level == .note)
    }

    @Test func anOldRedisIsNotReportedAsRestricted() {
        #expect(SecurityFinding.redisUser("state", user: "app", excess: nil).level == .note)
    }
}
