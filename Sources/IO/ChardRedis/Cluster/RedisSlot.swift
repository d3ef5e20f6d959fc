/// The slot of a cluster that a key belongs to, and with it the node (redis.io, "Redis cluster specification", "Key
/// distribution model").
package enum RedisSlot {
    package static let count = 16_384

    /// The slot of the key that is `bytes[range]`: CRC16 of its hash tag, or of all of it if it has none.
    static func of(_ bytes: [UInt8], _ range: Range<Int>) -> Int {
        let hashed = tag(in: bytes, range) ?? range
        var crc: UInt16 = 0
        for index in hashed { crc = crc << 8 ^ table[Int(UInt8(crc >> 8) ^ bytes[index])] }
        return Int(crc) % count
    }

    package static func of(_ key: String) -> Int {
        let bytes = Array(key.utf8)
        return of(bytes, bytes.indices)
    }

    /// Whether part of the key stands in braces and alone decides on the slot.
    package static func hasTag(_ key: String) -> Bool {
        let bytes = Array(key.utf8)
        return tag(in: bytes, bytes.indices) != nil
    }

    /// The key as it must stand in other keys' names that are to be in its slot.
    package static func tagged(_ key: String) -> String { hasTag(key) ? key : "{\(key)}" }

    /// What is between the first `{` and the next `}`, unless that is nothing.
    private static func tag(in bytes: [UInt8], _ range: Range<Int>) -> Range<Int>? {
        guard let open = bytes[range].firstIndex(of: UInt8(ascii: "{")),
            let close = bytes[(open + 1)..<range.upperBound].firstIndex(of: UInt8(ascii: "}")), close > open + 1
        else { return nil }
        return (open + 1)..<close
    }

    /// CRC16 in its XMODEM variant: polynomial 0x1021, nothing reflected, beginning with 0.
    private static let table: [UInt16] = (0..<256).map { byte in
        (0..<8).reduce(UInt16(byte) << 8) { crc, _ in crc & 0x8000 == 0 ? crc << 1 : crc << 1 ^ 0x1021 }
    }
}

extension RedisURL {
    /// Whether keys are spread over nodes, so that only those of one slot can be used together.
    package var isCluster: Bool {
        if case .cluster = endpoint { true } else { false }
    }

    /// A prefix whose keys are in one slot of a cluster; as it is for a single server.
    package func together(_ prefix: String) -> String { isCluster ? RedisSlot.tagged(prefix) : prefix }
}
