import CeleryProtocol
import ChardState
import OrderedCollections

extension DocumentStorage {
    /// Applies an update's `change`, and keeps the stored fields that `Value` does not declare.
    ///
    /// - Parameter stored: The JSON that `value` was decoded from, if any.
    /// - Returns: The JSON to store.
    package func json<Value: Codable>(
        changing value: inout Value,
        of name: String,
        stored: [UInt8]?,
        by change: (inout Value) throws -> Void
    ) throws -> [UInt8] {
        // First, because `Value` may be a class.
        let known = stored == nil || Value.self == StoredJSON.self ? nil : try? CeleryEncoder().json(value)
        try change(&value)
        let new = try json(value, of: name)
        guard let stored, let known, known != stored else { return new }
        return (try? UnknownFields.keep(of: stored, known: known, in: new, as: Value.self)) ?? new
    }
}

/// Finds the fields that a type drops by comparing its JSON with the stored JSON. `state/unknown_fields.py` does the same.
enum UnknownFields {
    static func keep<Value: Codable>(
        of stored: [UInt8],
        known: [UInt8],
        in new: [UInt8],
        as type: Value.Type
    ) throws -> [UInt8] {
        let changed = try JSONParser.parse(new)
        let merged = merge(try JSONParser.parse(stored), try JSONParser.parse(known), changed)
        guard merged != changed else { return new }
        // A field that the type reads under a former name would undo the update.
        let bytes = JSONWriter.bytes(merged)
        let read = try CeleryEncoder().json(try CeleryDecoder().decode(type, json: bytes))
        return unordered(try JSONParser.parse(read)) == unordered(changed) ? bytes : new
    }

    private static func merge(_ stored: CeleryValue, _ known: CeleryValue, _ new: CeleryValue) -> CeleryValue {
        switch (stored, known, new) {
        case (.map(let stored), .map(let known), .map(var merged)):
            for (key, value) in stored {
                if let before = known[key] {
                    if let after = merged[key] { merged[key] = merge(value, before, after) }
                } else if merged[key] == nil {
                    merged[key] = value
                }
            }
            return .map(merged)
        case (.array(let stored), .array(let known), .array(let new))
        where stored.count == known.count && stored != known && !isReordered(stored, known):
            return .array(
                zip(new, origins(of: new, in: known)).map { item, origin in
                    origin.map { merge(stored[$0], known[$0], item) } ?? item
                }
            )
        default: return new
        }
    }

    /// The former position of each item. That of a changed item is known only if no item has moved or was removed.
    private static func origins(of new: [CeleryValue], in old: [CeleryValue]) -> [Int?] {
        let keeps = { (index: Int) in index < new.count && index < old.count && new[index] == old[index] }
        var unused = Dictionary(grouping: old.indices.reversed().filter { !keeps($0) }) { unordered(old[$0]) }
        let found: [Int?] = new.indices.map { keeps($0) ? $0 : unused[unordered(new[$0])]?.popLast() }
        guard new.count >= old.count, found.indices.allSatisfy({ found[$0] ?? $0 == $0 }) else { return found }
        return new.indices.map { $0 < old.count ? $0 : nil }
    }

    /// Whether the type has changed the order of the items, as a set does.
    private static func isReordered(_ stored: [CeleryValue], _ known: [CeleryValue]) -> Bool {
        (known.first?.mapValue ?? [:]).keys.contains { key in
            let before = stored.map { unordered($0[key] ?? .null) }
            let after = known.map { unordered($0[key] ?? .null) }
            return before != after && before.sorted() == after.sorted()
        }
    }

    /// Equal for values that differ only in order, because that of a set or a dictionary is random.
    private static func unordered(_ value: CeleryValue) -> String {
        switch value {
        case .array(let items): "[\(items.map(unordered).sorted().joined(separator: ","))]"
        case .map(let map):
            "{\(map.map { unordered(.string($0.key)) + unordered($0.value) }.sorted().joined(separator: ","))}"
        default: String(decoding: JSONWriter.bytes(value), as: UTF8.self)
        }
    }
}
