import CeleryProtocol
import ChardCrypto
import OrderedCollections

/// JSON that PostgreSQL accepts and that can be read back, for any value.
///
/// PostgreSQL rejects NaN and Infinity, and the parser rejects a map that looks like an unknown kombu envelope. Both
/// are stored as a map with the single key `__chard__`.
enum StoredJSON {
    private static let marker = "__chard__"
    private static let encryptedPrefix = Array("{\"\(marker)\": \"".utf8)
    /// The parser's limits. A value at the depth limit of a message lies some levels deeper in a state.
    private static let limits = DecodingLimits(maxBodyBytes: .max, maxDepth: 512)

    static func bytes(_ value: CeleryValue) -> [UInt8] { JSONWriter.bytes(needsEscape(value) ? escaped(value) : value) }

    /// With keys, the encrypted JSON as a string under the marker. No escaped value can be mistaken for such a string.
    static func encrypted(_ json: [UInt8], with keys: KeyRing?) -> [UInt8] {
        guard let keys else { return json }
        return encryptedPrefix + keys.encrypt(json) + #""}"#.utf8
    }

    /// The JSON inside an encrypted value. Any other JSON is returned as it is.
    static func decrypted(_ json: [UInt8]) throws(DecryptionError) -> [UInt8] {
        let ciphertext = json.dropFirst(encryptedPrefix.count).dropLast(2)
        guard json.starts(with: encryptedPrefix), Ciphertext.matches(ciphertext) else { return json }
        return try Ciphertext.decrypt(ciphertext)
    }

    static func parse(_ bytes: [UInt8]) throws -> CeleryValue {
        let value = try JSONParser.parse(decrypted(bytes), limits: limits)
        return needsEscape(value) ? restored(value) : value
    }

    /// Whether a map would be read back as something else: an escaped value, or one of kombu's envelopes.
    private static func isAmbiguous(_ map: CeleryMap) -> Bool {
        switch map.count {
        case 1: map.keys[0] == marker
        case 2: map.keys.contains("__type__") && map.keys.contains("__value__")
        default: false
        }
    }

    private static func needsEscape(_ value: CeleryValue) -> Bool {
        switch value {
        case .double(let number): !number.isFinite
        case .array(let items): items.contains(where: needsEscape)
        case .map(let map): isAmbiguous(map) || map.values.contains(where: needsEscape)
        default: false
        }
    }

    private static func escaped(_ value: CeleryValue) -> CeleryValue {
        switch value {
        case .double(let number) where !number.isFinite: .map([marker: .string(number.isNaN ? "nan" : "\(number)")])
        case .array(let items): .array(items.map(escaped))
        case .map(let map) where isAmbiguous(map):
            .map([marker: .array(map.map { [.string($0.key), escaped($0.value)] })])
        case .map(let map): .map(map.mapValues(escaped))
        default: value
        }
    }

    /// Reverses `escaped(_:)`.
    private static func restored(_ value: CeleryValue) -> CeleryValue {
        if let items = value.arrayValue { return .array(items.map(restored)) }
        guard let map = value.mapValue else { return value }
        if map.count == 1, let number = map[marker]?.stringValue.flatMap({ Double($0) }) { return .double(number) }
        guard map.count == 1, let pairs = map[marker]?.arrayValue else { return .map(map.mapValues(restored)) }

        var original = CeleryMap()
        for case .array(let pair) in pairs where pair.count == 2 {
            original[pair[0].stringValue ?? ""] = restored(pair[1])
        }
        return .map(original)
    }
}
