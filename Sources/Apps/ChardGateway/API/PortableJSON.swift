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
        if let reason = textProblem(in: bytes) { throw Problem(.invalid, reason) }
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

    /// Why `JSONParser` changes the strings of a valid JSON text. Nil if it does not.
    static func textProblem(in bytes: [UInt8]) -> String? {
        guard bytes.contains(where: { $0 >= 0x80 || $0 == UInt8(ascii: "\\") }) else { return nil }
        var objects: [Set<String>] = []
        var string = 0..<0
        for token in JSONTokens(bytes) {
            switch Unicode.Scalar(bytes[token.lowerBound]) {
            case "{": objects.append([])
            case "}": objects.removeLast()
            case "\"":
                string = token
                guard hasLoneSurrogate(bytes[token]) else { break }
                return "a string has half of a surrogate pair, which is not a character; send the whole pair or neither"
            case ":":
                // Swift treats canonically equivalent strings as one key, so one of their values would be lost.
                guard let key = try? JSONParser.parse(bytes, range: string).stringValue,
                    !objects[objects.count - 1].insert(key).memberAfterInsert.utf8.elementsEqual(key.utf8)
                else { break }
                return
                    "an object has two keys that differ only in Unicode normalization (\(key.prefix(100))); rename one"
            default: break
            }
        }
        return nil
    }

    /// - Parameter string: A valid JSON string, with its quotes.
    private static func hasLoneSurrogate(_ string: ArraySlice<UInt8>) -> Bool {
        var index = string.startIndex
        var followsHigh = false
        while index < string.endIndex {
            var length: Int = string[index] == UInt8(ascii: "\\") ? 2 : 1
            var unit: UInt16 = 0
            if length == 2, string[index + 1] == UInt8(ascii: "u") {
                length = 6
                unit = UInt16(String(decoding: string[index + 2..<index + 6], as: UTF8.self), radix: 16) ?? 0
            }
            guard UTF16.isTrailSurrogate(unit) == followsHigh else { return true }
            followsHigh = UTF16.isLeadSurrogate(unit)
            index += length
        }
        return false
    }
}
