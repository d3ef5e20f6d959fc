import CeleryProtocol
import OrderedCollections

extension CeleryValue {
    /// The deepest nesting that a model's value may have. It leaves room for the levels of a session or a result around
    /// the value.
    private static let maxDepth = 80

    /// Whether the value is free of NaN and infinities, which JSON cannot represent.
    var hasOnlyFiniteNumbers: Bool {
        switch self {
        case .double(let number): number.isFinite
        case .array(let items): items.allSatisfy(\.hasOnlyFiniteNumbers)
        case .map(let map): map.values.allSatisfy(\.hasOnlyFiniteNumbers)
        default: true
        }
    }

    /// Describes the part of the value that would make a result or a stored conversation unusable. Returns nil if there
    /// is none.
    func unstorablePart(depth: Int = 0) -> String? {
        guard depth <= Self.maxDepth else { return "more than \(Self.maxDepth) levels of lists and maps" }
        switch self {
        case .double(let number): return number.isFinite ? nil : "a number that is not finite"
        case .array(let items): return Self.unstorablePart(of: items, depth: depth + 1)
        case .map(let map):
            if Set(map.keys) == ["__type__", "__value__"] {
                return "a map with only the keys __type__ and __value__, which Celery reserves"
            }
            return Self.unstorablePart(of: Array(map.values), depth: depth + 1)
        default: return nil
        }
    }

    private static func unstorablePart(of values: [CeleryValue], depth: Int) -> String? {
        for value in values {
            if let part = value.unstorablePart(depth: depth) { return part }
        }
        return nil
    }
}
