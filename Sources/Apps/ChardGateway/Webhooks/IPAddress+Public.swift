import ChardIO

extension IPAddress {
    /// Whether this is a unicast address of the internet, according to IANA's registries of special-purpose addresses.
    var isPublic: Bool {
        Self.unicast.contains { $0.contains(self) } && !Self.specialPurpose.contains { $0.contains(self) }
    }

    private static let unicast = ["0.0.0.0/0", "2000::/3"].compactMap(IPNetwork.init)

    private static let specialPurpose = [
        "0.0.0.0/8", "10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "169.254.0.0/16", "172.16.0.0/12", "192.0.0.0/24",
        "192.0.2.0/24", "192.88.99.0/24", "192.168.0.0/16", "198.18.0.0/15", "198.51.100.0/24", "203.0.113.0/24",
        "224.0.0.0/3",
        // Teredo and 6to4 contain IPv4 addresses.
        "2001::/23", "2002::/16", "2001:db8::/32", "3fff::/20",
    ].compactMap(IPNetwork.init)
}
