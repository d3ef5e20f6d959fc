import CeleryWorker

/// Rejects what `JSONParser` accepts but a worker would not receive as the client sent it.
enum PortableJSON {
    /// Python's default limit for converting text to an integer.
    private static let maxDigits = 4300
    /// Python's `decimal` overflows at 18 digits.
    private static let maxExponentDigits = 17

    /// - Parameter bytes: The text that `value` was parsed from.
    static func check(_ value: CeleryValue, parsedFrom bytes: [UInt8]) throws(Problem) {
        try checkNumbers(value)
        if bytes.contains(where: { $0 >= 0x80 || $0 == UInt8(ascii: "\\") }) { try checkKeys(bytes) }
    }

    private static func checkNumbers(_ value: CeleryValue) throws(Problem) {
        switch value {
        case .array(let items): for item in items { try checkNumbers(item) }
        case .map(let map): for item in map.values { try checkNumbers(item) }
        case .double(let number) where !number.isFinite:
            throw Problem(.malformed, "the body has NaN, Infinity or a number that is too large; send it as a string")
        case .bigInt(let digits) where digits.utf8.drop(while: { $0 == UInt8(ascii: "-") }).count > maxDigits:
            throw Problem(.invalid, "the body has an integer with more than \(maxDigits) digits; send it as a string")
        case .decimal(let text):
            let exponent = text.utf8.drop { $0 | 0x20 != UInt8(ascii: "e") }
            guard exponent.count(where: { 48...57 ~= $0 }) > maxExponentDigits else { return }
            throw Problem(.invalid, "the body has a decimal whose exponent has more than \(maxExponentDigits) digits")
        default: break
        }
    }

    /// Swift treats canonically equivalent strings as one key, so one of their values would be lost.
    private static func checkKeys(_ bytes: [UInt8]) throws(Problem) {
        var objects: [Set<String>] = []
        var (index, string) = (0, 0..<0)
        while index < bytes.count {
            switch Unicode.Scalar(bytes[index]) {
            case "{": objects.append([])
            case "}": objects.removeLast()
            case "\"":
                let start = index
                index += 1
                while bytes[index] != UInt8(ascii: "\"") { index += bytes[index] == UInt8(ascii: "\\") ? 2 : 1 }
                string = start..<index + 1
            case ":":
                guard let key = try? JSONParser.parse(bytes, range: string).stringValue else { break }
                guard objects[objects.count - 1].insert(key).memberAfterInsert.utf8.elementsEqual(key.utf8) else {
                    throw Problem(
                        .invalid,
                        "an object has two keys that differ only in Unicode normalization (\(key.prefix(100))); rename one"
                    )
                }
            default: break
            }
            index += 1
        }
    }
}
