import Glibc

/// An IP address, whichever way it is written; one of IPv4 that came over IPv6 (`::ffff:10.0.0.1`) is one of IPv4.
package struct IPAddress: Sendable, Hashable {
    /// Four or sixteen.
    let bytes: [UInt8]

    /// nil: the text is no address.
    package init?(_ text: String) {
        let isLong = text.contains(":")
        var bytes = [UInt8](repeating: 0, count: isLong ? 16 : 4)
        let plain = text.prefix { $0 != "%" }
        guard
            bytes.withUnsafeMutableBytes({ inet_pton(isLong ? AF_INET6 : AF_INET, String(plain), $0.baseAddress) }) == 1
        else { return nil }
        let isMapped = isLong && bytes[..<10].allSatisfy { $0 == 0 } && bytes[10] == 0xFF && bytes[11] == 0xFF
        self.bytes = isMapped ? Array(bytes[12...]) : bytes
    }
}

/// Addresses that begin alike: `10.0.0.0/8`, `fd00::/8`, or a single one.
package struct IPNetwork: Sendable, Hashable {
    let address: IPAddress
    /// Bits in which its addresses agree.
    package let length: Int

    /// nil: the text is neither a network nor an address.
    package init?(_ text: String) {
        let parts = text.split(separator: "/", omittingEmptySubsequences: false)
        guard parts.count <= 2, let address = IPAddress(String(parts[0])) else { return nil }
        let most = address.bytes.count * 8
        guard let length = parts.count == 1 ? most : Int(parts[1]), (0...most).contains(length) else { return nil }
        (self.address, self.length) = (address, length)
    }

    package func contains(_ other: IPAddress) -> Bool {
        guard other.bytes.count == address.bytes.count else { return false }
        return zip(address.bytes, other.bytes).enumerated().allSatisfy { place, pair in
            let bits = min(max(length - place * 8, 0), 8)
            return (pair.0 ^ pair.1) >> UInt8(8 - bits) == 0
        }
    }
}
