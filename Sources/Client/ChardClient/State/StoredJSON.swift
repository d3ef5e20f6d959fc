import CeleryProtocol
import OrderedCollections

/// A document's JSON text, which is read and written unchanged.
///
/// Decoding can lose data that another language has stored: Swift merges keys that differ only in their Unicode
/// normalization, and has no unpaired surrogates. Whoever writes this type must make sure that the text is readable.
package struct StoredJSON: Sendable, Hashable {
    /// Below the limit of the decoders, so that a value also fits into a task's result.
    static let maxDepth = 100
    /// The most digits that Python converts to an integer.
    static let maxDigits = 4_300

    package var bytes: [UInt8]

    package init(_ bytes: [UInt8]) { self.bytes = bytes }

    /// Whether the text is a JSON object. Only its first and last characters are checked.
    package var isMap: Bool {
        bytes.first(where: Self.isNotSpace) == UInt8(ascii: "{")
            && bytes.last(where: Self.isNotSpace) == UInt8(ascii: "}")
    }

    private static func isNotSpace(_ byte: UInt8) -> Bool { byte > UInt8(ascii: " ") }

    /// The value of a key of this map. The key must need no escaping.
    package func member(_ key: String) throws -> CeleryValue? {
        try range(ofMember: key).map { try JSONParser.parse(bytes, range: $0) }
    }

    /// This map with a new value for one key. The key must need no escaping.
    package func setting(_ key: String, to value: CeleryValue) -> StoredJSON {
        var changed = bytes
        let text = [UInt8(ascii: " ")] + JSONWriter.bytes(value)
        if let range = range(ofMember: key) {
            changed.replaceSubrange(range, with: text)
        } else if let end = bytes.lastIndex(of: UInt8(ascii: "}")) {
            let isEmpty = bytes[..<end].last(where: Self.isNotSpace) == UInt8(ascii: "{")
            let separator = isEmpty ? "" : ", "
            changed.insert(contentsOf: Array("\(separator)\"\(key)\":".utf8) + text, at: end)
        }
        return StoredJSON(changed)
    }

    /// Why a reader would reject or misread this text, which was encoded from `value`. Nil if every reader accepts it.
    func problem(encoding value: some Encodable) -> String? {
        var depth = 0
        var deepest = 0
        var mostDigits = 0
        var hasEnvelope = false
        for token in JSONTokens(bytes) {
            switch Unicode.Scalar(bytes[token.lowerBound]) {
            case "[", "{":
                depth += 1
                deepest = max(deepest, depth)
            case "]", "}":
                depth -= 1
            case "\"":
                hasEnvelope = hasEnvelope || bytes[token].elementsEqual(#""__type__""#.utf8)
            default:
                if token.count > Self.maxDigits { mostDigits = max(mostDigits, longestRunOfDigits(in: token)) }
            }
        }

        if deepest > Self.maxDepth { return "it has more than \(Self.maxDepth) levels of lists and maps" }
        if mostDigits > Self.maxDigits { return "it has an integer with more than \(Self.maxDigits) digits" }
        guard hasEnvelope else { return nil }
        if let tree = try? CeleryEncoder().encode(value), Self.hasReservedMap(tree) {
            return "it has a map with only the keys __type__ and __value__, which Celery reserves; rename a key"
        }
        return (try? JSONParser.parse(bytes)) == nil ? "it has an invalid date, time, decimal or UUID" : nil
    }

    private func longestRunOfDigits(in token: Range<Int>) -> Int {
        let digits = UInt8(ascii: "0")...UInt8(ascii: "9")
        return bytes[token].split { !digits.contains($0) }.map(\.count).max() ?? 0
    }

    /// Whether the value contains a map that kombu would read as one of its typed envelopes.
    private static func hasReservedMap(_ value: CeleryValue) -> Bool {
        switch value {
        case .array(let items): items.contains(where: hasReservedMap)
        case .map(let map):
            (map.count == 2 && map["__type__"] != nil && map["__value__"] != nil)
                || map.values.contains(where: hasReservedMap)
        default: false
        }
    }

    /// Where this map has the value for `key`. If the key occurs twice, the last one counts, as in the decoders.
    private func range(ofMember key: String) -> Range<Int>? {
        let quotedKey = Array("\"\(key)\"".utf8)
        var valueRange: Range<Int>?
        JSONTokens(bytes).forEachMember { name, value in
            if bytes[name].elementsEqual(quotedKey) { valueRange = value }
        }
        return valueRange
    }
}

/// The stores require `Codable`, but take the bytes of a whole document directly.
extension StoredJSON: Codable {
    package init(from decoder: any Decoder) throws { self.init(JSONWriter.bytes(try CeleryValue(from: decoder))) }

    package func encode(to encoder: any Encoder) throws { try JSONParser.parse(bytes).encode(to: encoder) }
}
