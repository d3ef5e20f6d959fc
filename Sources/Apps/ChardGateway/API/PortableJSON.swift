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
            let exponent = text.utf8.drop { $0 != UInt8(ascii: "e") && $0 != UInt8(ascii: "E") }
            let digits = UInt8(ascii: "0")...UInt8(ascii: "9")
            guard exponent.count(where: digits.contains) > maxExponentDigits else { return }
            throw Problem(.invalid, "the body has a decimal whose exponent has more than \(maxExponentDigits) digits")
        default: break
        }
    }

    /// Why parsing would change a string of this valid JSON text. Nil if all strings stay as they are.
    static func textProblem(in bytes: [UInt8]) -> String? {
        guard bytes.contains(where: { $0 >= 0x80 || $0 == UInt8(ascii: "\\") }) else { return nil }
        var keysOfOpenObjects: [Set<String>] = []
        var lastString = 0..<0
        for token in JSONTokens(bytes) {
            switch Unicode.Scalar(bytes[token.lowerBound]) {
            case "{": keysOfOpenObjects.append([])
            case "}": keysOfOpenObjects.removeLast()
            case "\"":
                lastString = token
                guard hasLoneSurrogate(bytes[token]) else { break }
                return "a string has half of a surrogate pair, which is not a character; send the whole pair or neither"
            case ":":
                // Swift treats canonically equivalent strings as one key, so one of their values would be lost.
                guard let key = try? JSONParser.parse(bytes, range: lastString).stringValue else { break }
                let storedKey = keysOfOpenObjects[keysOfOpenObjects.count - 1].insert(key).memberAfterInsert
                if storedKey.utf8.elementsEqual(key.utf8) { break }
                return
                    "an object has two keys that differ only in Unicode normalization (\(key.prefix(100))); rename one"
            default: break
            }
        }
        return nil
    }

    /// Whether a `\u` escape is half of a surrogate pair without the other half.
    ///
    /// - Parameter string: A valid JSON string, with its quotes.
    private static func hasLoneSurrogate(_ string: ArraySlice<UInt8>) -> Bool {
        var index = string.startIndex
        var followsLead = false
        while index < string.endIndex {
            let (unit, length) = escapedUnit(in: string, at: index)
            guard UTF16.isTrailSurrogate(unit) == followsLead else { return true }
            followsLead = UTF16.isLeadSurrogate(unit)
            index += length
        }
        return false
    }

    /// The code unit of the `\u` escape at `index`, and the number of bytes to skip. The unit is 0 for other text.
    private static func escapedUnit(in string: ArraySlice<UInt8>, at index: Int) -> (unit: UInt16, length: Int) {
        guard string[index] == UInt8(ascii: "\\") else { return (unit: 0, length: 1) }
        guard string[index + 1] == UInt8(ascii: "u") else { return (unit: 0, length: 2) }
        let digits = String(decoding: string[index + 2..<index + 6], as: UTF8.self)
        return (unit: UInt16(digits, radix: 16) ?? 0, length: 6)
    }
}
