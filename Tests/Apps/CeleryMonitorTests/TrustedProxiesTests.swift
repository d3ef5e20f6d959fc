import CeleryWorker
import ChardIO
import ChardWeb
import Logging
import Testing

@testable import CeleryMonitor

@Suite struct TrustedProxiesTests {
    private func settings(_ list: String) throws -> ProxySettings {
        WorkerConfiguration.register(sections: [MonitorSettings.self])
        let yaml = "monitor: {access: {proxies: \(list)}}"
        return try WorkerConfiguration.parse(yaml).section(MonitorSettings.self).access.proxies
    }

    private func proxies(_ list: String) throws -> TrustedProxies {
        TrustedProxies(try settings(list), setting: "proxies", logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
    }

    @Test func nobodyIsBelievedByDefault() throws {
        let proxies = try proxies("[]")
        #expect(!proxies.contains("127.0.0.1") && !proxies.contains("") && !proxies.hasHosts)
    }

    @Test func addressesAndNetworksAreBelieved() throws {
        let proxies = try proxies("[10.0.1.0/24, 192.168.7.7, 'fd00::/8']")
        for address in ["10.0.1.9", "::ffff:10.0.1.9", "192.168.7.7", "fd12::1"] { #expect(proxies.contains(address)) }
        for address in ["10.0.2.9", "192.168.7.8", "fe80::1", "10.0.1", "haproxy"] {
            #expect(!proxies.contains(address))
        }
        #expect(!proxies.hasHosts)
    }

    @Test func aClientCannotHideTheCommaThatItsProxyAdds() throws {
        let client = try proxies("[10.0.1.9]").client(peer: "10.0.1.9", forwardedFor: "x\u{D4E}, 192.0.2.1")
        #expect(client == "192.0.2.1")
    }

    @Test func hostsAreBelievedWhereTheyWereFoundLast() throws {
        let proxies = try proxies("tasks.haproxy")
        #expect(proxies.hasHosts && !proxies.contains("10.0.1.9"))
        proxies.take(Set(["10.0.1.9", "10.0.1.10"].compactMap { IPAddress($0) }), of: "tasks.haproxy")
        #expect(proxies.contains("10.0.1.9") && proxies.contains("10.0.1.10"))
        proxies.take([], of: "tasks.haproxy")
        #expect(!proxies.contains("10.0.1.9"), "its address may be another's now")
    }

    @Test(arguments: [
        ("0.0.0.0/0", "trust every client"), ("'::/0'", "trust every client"), ("10.0.0.256", "host names"),
        ("10.0.0.0/40", "host names"), ("'http://proxy'", "host names"), ("'a b'", "host names"),
    ])
    func whatIsNoneIsRefused(text: String, reason: String) {
        #expect { try settings("[\(text)]") } throws: {
            "\($0)".contains("monitor.access.proxies") && "\($0)".contains(reason)
        }
    }
}
