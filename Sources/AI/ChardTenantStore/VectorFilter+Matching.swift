import ChardAIClients

extension VectorFilter {
    /// Whether a point with this metadata passes the filter. Every store must give the same result.
    package func matches(_ metadata: [String: VectorValue]) -> Bool {
        func holds(_ key: String, _ comparison: VectorComparison, _ bound: VectorValue) -> Bool {
            let entry = metadata.first { ExactString($0.key) == ExactString(key) }
            return comparison.holds(entry?.value, bound)
        }
        return switch self {
        case .equal(let key, let value): holds(key, .equal, value)
        case .notEqual(let key, let value): holds(key, .notEqual, value)
        case .among(let key, let values): values.contains { holds(key, .equal, $0) }
        case .notAmong(let key, let values): values.allSatisfy { holds(key, .notEqual, $0) }
        case .less(let key, let bound): holds(key, .less, bound)
        case .atMost(let key, let bound): holds(key, .atMost, bound)
        case .greater(let key, let bound): holds(key, .greater, bound)
        case .atLeast(let key, let bound): holds(key, .atLeast, bound)
        case .all(let filters): filters.allSatisfy { $0.matches(metadata) }
        case .any(let filters): filters.contains { $0.matches(metadata) }
        }
    }
}
