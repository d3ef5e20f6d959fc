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
        // The value is encoded before the change, because `Value` may be a class. `StoredJSON` drops no fields.
        let mayDropFields = stored != nil && Value.self != StoredJSON.self
        let known = mayDropFields ? try? CeleryEncoder().json(value) : nil

        try change(&value)
        let new = try json(value, of: name)
        guard let stored, let known, known != stored else { return new }
        return (try? UnknownFields.keep(of: stored, known: known, in: new, as: Value.self)) ?? new
    }
}

/// Preserves the fields of a stored document that a Swift type does not declare, when that type updates the document.
///
/// The dropped fields are found by comparing the type's JSON with the stored JSON. `state/unknown_fields.py` does the
/// same.
enum UnknownFields {
    /// Returns `new` with the unknown fields of `stored`.
    ///
    /// - Parameters:
    ///   - stored: The JSON in the store.
    ///   - known: The JSON of the value that was decoded from `stored`, which has only the declared fields.
    ///   - new: The JSON of the value after the update.
    ///   - type: The type of the value.
    static func keep<Value: Codable>(
        of stored: [UInt8],
        known: [UInt8],
        in new: [UInt8],
        as type: Value.Type
    ) throws -> [UInt8] {
        let changed = try JSONParser.parse(new)
        let merged = merge(stored: try JSONParser.parse(stored), known: try JSONParser.parse(known), new: changed)
        guard merged != changed else { return new }

        // A field that the type reads under a former name would undo the update, so check that the result decodes
        // alike.
        let bytes = JSONWriter.bytes(merged)
        let roundTripped = try CeleryEncoder().json(try CeleryDecoder().decode(type, json: bytes))
        return unordered(try JSONParser.parse(roundTripped)) == unordered(changed) ? bytes : new
    }

    private static func merge(stored: CeleryValue, known: CeleryValue, new: CeleryValue) -> CeleryValue {
        switch (stored, known, new) {
        case (.map(let stored), .map(let known), .map(var merged)):
            for (key, value) in stored {
                if let before = known[key] {
                    if let after = merged[key] { merged[key] = merge(stored: value, known: before, new: after) }
                } else if merged[key] == nil {
                    merged[key] = value
                }
            }
            return .map(merged)
        case (.array(let stored), .array(let known), .array(let new))
        where stored.count == known.count && stored != known && !isReordered(stored, known):
            let merged = zip(new, origins(of: new, in: known)).map { item, origin -> CeleryValue in
                guard let origin else { return item }
                return merge(stored: stored[origin], known: known[origin], new: item)
            }
            return .array(merged)
        default: return new
        }
    }

    /// Finds the former index of each item, or nil if it is unknown.
    ///
    /// A changed item can be matched by its index only if no item has moved or was removed.
    private static func origins(of new: [CeleryValue], in old: [CeleryValue]) -> [Int?] {
        func isUnchanged(at index: Int) -> Bool { index < new.count && index < old.count && new[index] == old[index] }

        // The indices are reversed, so that `popLast` returns the first of several equal items.
        let displaced = old.indices.reversed().filter { !isUnchanged(at: $0) }
        var unmatched = Dictionary(grouping: displaced) { unordered(old[$0]) }
        let matches: [Int?] = new.indices.map { index in
            isUnchanged(at: index) ? index : unmatched[unordered(new[index])]?.popLast()
        }

        let hasMoved = matches.enumerated().contains { index, origin in origin != nil && origin != index }
        guard new.count >= old.count, !hasMoved else { return matches }
        return new.indices.map { index in index < old.count ? index : nil }
    }

    /// Whether the type has changed the order of the items, as a set does.
    private static func isReordered(_ stored: [CeleryValue], _ known: [CeleryValue]) -> Bool {
        (known.first?.mapValue ?? [:]).keys.contains { key in
            let before = stored.map { unordered($0[key] ?? .null) }
            let after = known.map { unordered($0[key] ?? .null) }
            return before != after && before.sorted() == after.sorted()
        }
    }

    /// A string that is equal for values that differ only in order, because sets and dictionaries have a random order.
    private static func unordered(_ value: CeleryValue) -> String {
        switch value {
        case .array(let items):
            return "[\(items.map(unordered).sorted().joined(separator: ","))]"
        case .map(let map):
            let entries = map.map { key, value in unordered(.string(key)) + unordered(value) }
            return "{\(entries.sorted().joined(separator: ","))}"
        default:
            return String(decoding: JSONWriter.bytes(value), as: UTF8.self)
        }
    }
}
