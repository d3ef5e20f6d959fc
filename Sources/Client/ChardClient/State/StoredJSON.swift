import CeleryProtocol
import OrderedCollections

/// A document's JSON text, which is read and written unchanged.
///
/// Decoding can lose data that another language has stored: Swift merges keys that differ only in their Unicode
/// normalization, and has no unpaired surrogates. Whoever writes this type must make sure that the text is readable.
package struct StoredJSON: Sendable, Hashable {
    /// Below the limit of the decoders, so that a value also fits into a task's result.
    static let maxDepth = 100
    /// The most that Python converts to an integer.
    static let maxDigits = 4_300

    package var bytes: [UInt8]

    package init(_ bytes: [UInt8]) { self.bytes = bytes }

    package var isMap: Bool {
        bytes.first { $0 > 0x20 } == UInt8(ascii: "{") && bytes.last { $0 > 0x20 } == UInt8(ascii: "}")
    }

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
            let isEmpty = bytes[..<end].last { $0 > 0x20 } == UInt8(ascii: "{")
            changed.insert(contentsOf: Array("\(isEmpty ? "" : ", ")\"\(key)\":".utf8) + text, at: end)
        }
        return StoredJSON(changed)
    }

    /// Why a reader would reject or misread this text, which was encoded from `value`.
    func problem(encoding value: some Encodable) -> String? {
        var deepest = 0
        var digits = 0
        var mostDigits = 0
        var hasEnvelope = false
        scan { index, depth in
            let byte = bytes[index]
            deepest = max(deepest, depth)
            digits = (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte) ? digits + 1 : 0
            mostDigits = max(mostDigits, digits)
            if byte == UInt8(ascii: "\""), index + 1 < bytes.count, bytes[index + 1] == UInt8(ascii: "_") {
                hasEnvelope = hasEnvelope || bytes[index...].starts(with: #""__type__""#.utf8)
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

    private static func hasReservedMap(_ value: CeleryValue) -> Bool {
        switch value {
        case .array(let items): items.contains(where: hasReservedMap)
        case .map(let map):
            (map.count == 2 && map["__type__"] != nil && map["__value__"] != nil)
                || map.values.contains(where: hasReservedMap)
        default: false
        }
    }

    /// The last of equal keys counts, as in the decoders.
    private func range(ofMember key: String) -> Range<Int>? {
        let quoted = Array("\"\(key)\"".utf8)
        var found: Range<Int>?
        var isKey = true
        var isMatch = false
        var start = 0
        scan { index, depth in
            guard depth == 1 else { return }
            switch bytes[index] {
            case UInt8(ascii: "\"") where isKey: isMatch = bytes[index...].starts(with: quoted)
            case UInt8(ascii: ":"): (isKey, start) = (false, index + 1)
            case UInt8(ascii: ","), UInt8(ascii: "}"):
                if isMatch, !isKey { found = start..<index }
                isKey = true
                isMatch = false
            default: break
            }
        }
        return found
    }

    /// Visits the bytes outside strings, and each opening quote. A bracket counts as inside its list or map.
    private func scan(_ visit: (_ index: Int, _ depth: Int) -> Void) {
        var index = 0
        var depth = 0
        var isInString = false
        while index < bytes.count {
            let byte = bytes[index]
            if isInString {
                if byte == UInt8(ascii: "\\") { index += 1 }
                isInString = byte != UInt8(ascii: "\"")
            } else {
                if byte == UInt8(ascii: "[") || byte == UInt8(ascii: "{") { depth += 1 }
                visit(index, depth)
                if byte == UInt8(ascii: "]") || byte == UInt8(ascii: "}") { depth -= 1 }
                isInString = byte == UInt8(ascii: "\"")
            }
            index += 1
        }
    }
}

/// The stores require `Codable`, but take the bytes of a whole document directly.
extension StoredJSON: Codable {
    package init(from decoder: any Decoder) throws { self.init(JSONWriter.bytes(try CeleryValue(from: decoder))) }

    package func encode(to encoder: any Encoder) throws { try JSONParser.parse(bytes).encode(to: encoder) }
}
