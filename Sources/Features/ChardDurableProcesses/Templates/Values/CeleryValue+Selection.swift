import CeleryProtocol
import OrderedCollections

/// How expressions select keys of maps and items of lists.
extension CeleryValue {
    /// The value under these keys. Every key of null is null.
    ///
    /// - Parameters:
    ///   - keys: Map keys and list indexes.
    ///   - path: The reference that an error names.
    func value(at keys: some Sequence<String>, of path: TemplatePath) throws(TemplateError) -> CeleryValue {
        var value = self
        do throws(TemplateError) {
            for key in keys { value = try value.member(key) }
        } catch {
            throw TemplateError(undefined: "\(path): \(error)")
        }
        return value
    }

    /// The value of `self[key]` in an expression. A negative index counts from the end.
    func element(_ key: CeleryValue) throws(TemplateError) -> CeleryValue {
        if case .int(let index) = key {
            if case .array(let items) = self, (-items.count..<0).contains(index) { return items[items.count + index] }
            return try member(String(index))
        }
        guard let name = key.text else {
            let reason = "an index must be a string or an int, not \(key.pythonTypeName)"
            throw key.isNull ? TemplateError(undefined: reason) : TemplateError(reason)
        }
        return try member(name)
    }

    /// The value under a map's key or a list's index.
    ///
    /// - Throws: An "undefined" error if there is none.
    func member(_ key: String) throws(TemplateError) -> CeleryValue {
        let reason: String
        switch self {
        case .null: return .null
        case .map(let map):
            if let value = map[key] { return value }
            reason = "there is no key '\(key.prefix(100))'; \(Self.hint(forMissing: key, in: map))"
        case .array(let items):
            if let index = Int(key), items.indices.contains(index) { return items[index] }
            reason = "there is no index \(key.prefix(100)) in a list of length \(items.count); indexes start at 0"
        default: reason = "there is no key '\(key.prefix(100))' in a value of type \(pythonTypeName)"
        }
        throw TemplateError(undefined: reason)
    }

    private static func hint(forMissing key: String, in map: CeleryMap) -> String {
        // Keys can contain hyphens, so `total-1` is read as one key.
        if let hyphen = key.firstIndex(of: "-"), map[String(key[..<hyphen])] != nil {
            return "to subtract, put spaces around -"
        }
        return map.isEmpty ? "the map is empty" : "the keys are \(map.keys.prefix(20).joined(separator: ", "))"
    }
}
