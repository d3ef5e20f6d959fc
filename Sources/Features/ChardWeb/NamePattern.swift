import ChardIO

/// A pattern of names in which `*` stands for any characters; case, `-` and capitals inside (`apiKey`) do not matter.
package struct NamePattern: Sendable, Hashable {
    private let pattern: [UInt8]

    package init(_ text: String) { pattern = Self.normal(text.utf8) }

    /// - Parameter name: In its normal form, see ``normal(_:)``.
    package func matches(_ name: [UInt8]) -> Bool { StarPattern.matches(name, pattern) }

    /// Small letters; `_` for `-`, `.` and space, and before a capital that follows a small letter or a digit.
    package static func normal(_ bytes: some Sequence<UInt8>) -> [UInt8] {
        var result: [UInt8] = []
        var wasSmall = false
        for byte in bytes {
            switch byte {
            case UInt8(ascii: "A")...UInt8(ascii: "Z"):
                if wasSmall { result.append(UInt8(ascii: "_")) }
                result.append(byte | 0x20)
                wasSmall = false
            case UInt8(ascii: "-"), UInt8(ascii: "."), UInt8(ascii: " "):
                result.append(UInt8(ascii: "_"))
                wasSmall = false
            default:
                result.append(byte)
                wasSmall = byte != UInt8(ascii: "_")
            }
        }
        return result
    }
}
