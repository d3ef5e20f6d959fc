/// A hash of JSON values that ignores the order of members and elements.
///
/// Swift encodes a `Dictionary` or a `Set` in another order in each process, and a redelivery runs in another process.
struct RowsDigest {
    private static let start: UInt64 = 0xCBF2_9CE4_8422_2325
    private static let prime: UInt64 = 0x100_0000_01B3

    private(set) var value: UInt64 = 0

    mutating func add(_ json: [UInt8]) {
        // The sum of a container's finished parts, and the FNV-1a hash of its current part.
        var sum = UInt64(0)
        var part = Self.start
        var outer: [(sum: UInt64, part: UInt64)] = []
        var isInString = false
        var isEscaped = false
        for byte in json {
            var input = UInt64(byte)
            if isInString {
                isInString = isEscaped || byte != UInt8(ascii: "\"")
                isEscaped = !isEscaped && byte == UInt8(ascii: "\\")
            } else {
                switch byte {
                case UInt8(ascii: " "): continue
                case UInt8(ascii: "\""): isInString = true
                case UInt8(ascii: "{"), UInt8(ascii: "["):
                    outer.append((sum, part))
                    sum = 0
                    part = Self.start
                    continue
                case UInt8(ascii: ","):
                    sum = sum &+ Self.mixed(part)
                    part = Self.start
                    continue
                case UInt8(ascii: "}"), UInt8(ascii: "]"):
                    input = Self.mixed(sum &+ Self.mixed(part) &+ input)
                    (sum, part) = outer.popLast() ?? (0, Self.start)
                default: break
                }
            }
            part = (part ^ input) &* Self.prime
        }
        value &+= Self.mixed(part)
    }

    /// Spreads each bit over all others, so that sums of similar parts do not collide.
    private static func mixed(_ number: UInt64) -> UInt64 {
        let once = (number ^ (number >> 30)) &* 0xBF58_476D_1CE4_E5B9
        let twice = (once ^ (once >> 27)) &* 0x94D0_49BB_1331_11EB
        return twice ^ (twice >> 31)
    }
}
