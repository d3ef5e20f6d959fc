import Testing

@testable import ChardIO

@Suite struct IPNetworkTests {
    @Test(arguments: [
        ("10.0.1.0/24", "10.0.1.255", true), ("10.0.1.0/24", "10.0.2.0", false), ("10.0.1.77/24", "10.0.1.1", true),
        ("172.16.0.0/12", "172.31.255.255", true), ("172.16.0.0/12", "172.32.0.0", false),
        ("10.0.0.7", "10.0.0.7", true), ("10.0.0.7", "10.0.0.8", false), ("10.0.0.0/31", "10.0.0.1", true),
        ("10.0.0.0/31", "10.0.0.2", false), ("fd00::/8", "fdff::1", true), ("fd00::/8", "fe00::1", false),
        ("2001:db8::/33", "2001:db8:7fff::", true), ("2001:db8::/33", "2001:db8:8000::", false),
        ("::1", "0:0:0:0:0:0:0:1", true), ("10.0.0.0/8", "::ffff:10.1.2.3", true), ("0.0.0.0/0", "::1", false),
        ("fe80::/10", "fe80::1%eth0", true),
    ])
    func addressesAreInTheirNetworks(network: String, address: String, isIn: Bool) throws {
        let (network, address) = (try #require(IPNetwork(network)), try #require(IPAddress(address)))
        #expect(network.contains(address) == isIn)
    }

    @Test(arguments: [
        "", "10.0.0", "10.0.0.0/33", "10.0.0.0/-1", "10.0.0.0/8/9", "10.0.0.0/", "/8", "haproxy", "::1/129",
    ])
    func anythingElseIsNone(text: String) { #expect(IPNetwork(text) == nil) }

    @Test func theSystemKnowsWhereLocalhostIs() async throws {
        let found = try await HostLookup.addresses(of: "localhost")
        #expect(!found.isEmpty)
        #expect(found.isSubset(of: ["127.0.0.1", "::1"].compactMap { IPAddress($0) }))
    }
}
