import CeleryProtocol
import ChardIO
import OrderedCollections

/// Spells the values in the keys of flow control. The keys are stored, so all workers must spell a value alike.
enum KeyText {
    /// A longer text is replaced by its hash.
    private static let maxPlainBytes = 100
    private static let hashDigits = 32
    /// The characters that separate the parts of a key, or that begin JSON or a hash.
    private static let reservedCharacters = #",="[{#"#

    /// A value in the key of a limit or a pause, where 42 and "42" are the same.
    static func loose(_ value: CeleryValue) -> String {
        let value = value.meaning
        switch value {
        case .string(let text), .decimal(let text): return shortened(text)
        case .bytes(let bytes): return shortened(String(validating: bytes, as: UTF8.self) ?? json(value))
        case .double(let number): return Int(exactly: number).map { String($0) } ?? json(value)
        default: return shortened(json(value))
        }
    }

    /// A value in the key of duplicates, where only equal JSON values are the same.
    ///
    /// A string has quotes only if it could be mistaken for something else, so that most keys of format 2 stay valid.
    static func exact(_ value: CeleryValue) -> String {
        if let text = value.stringValue, !needsQuotes(text) { return shortened(text) }
        return shortened(json(value))
    }

    private static func needsQuotes(_ text: String) -> Bool {
        if text.isEmpty || text.utf8.contains(where: reservedCharacters.utf8.contains) { return true }
        let isJSON = (try? JSONParser.parse(Array(text.utf8))) != nil
        return isJSON
    }

    /// The value as JSON, with the keys of all maps sorted.
    static func json(_ value: CeleryValue) -> String {
        String(decoding: JSONWriter.bytes(sortingKeys(of: value)), as: UTF8.self)
    }

    private static func sortingKeys(of value: CeleryValue) -> CeleryValue {
        switch value {
        case .array(let items):
            return .array(items.map(sortingKeys))
        case .map(let map):
            let entries = map.sorted { $0.key < $1.key }.map { key, value in (key, sortingKeys(of: value)) }
            return .map(CeleryMap(uniqueKeysWithValues: entries))
        default:
            return value
        }
    }

    /// The text itself, or its hash if it is long or has control characters.
    static func shortened(_ text: String) -> String {
        let isPlain = text.utf8.count <= maxPlainBytes && !text.unicodeScalars.contains { $0 < " " }
        return isPlain ? text : hashed(text)
    }

    static func hashed(_ text: String) -> String {
        "#" + Digest.hex(Digest.sha256(Array(text.utf8))).prefix(hashDigits)
    }
}
