import ChardAIClients

extension VectorFilter {
    /// As Qdrant's `filter`; nil when it holds for every point.
    var qdrant: JSONOutput? {
        if case .all(let filters) = self, filters.isEmpty { return nil }
        return qdrant(isExact: true)
    }

    /// - Parameter isExact: If false, the filter needs no integer index, but can pass too many points when it has a
    ///   ``QdrantLargeNumber``.
    func qdrant(isExact: Bool) -> JSONOutput {
        var output = JSONOutput()
        Self.clause("must", &output) { $0.array([self]) { $1.writeQdrant(isExact, into: &$0) } }
        return output
    }

    private func writeQdrant(_ isExact: Bool, into output: inout JSONOutput) {
        func join(_ name: StaticString, _ filters: [VectorFilter]) {
            Self.clause(name, &output) { $0.array(filters) { $1.writeQdrant(isExact, into: &$0) } }
        }
        func exclude(_ key: String, _ values: [VectorValue]) {
            join("must_not", values.filter { isExact || QdrantLargeNumber(.equal, $0) == nil }.map { .equal(key, $0) })
        }
        switch self {
        // Qdrant matches texts, whole numbers and flags; only a range compares numbers whatever their kind.
        case .equal(let key, let value): Self.compare(key, .equal, ["gte", "lte"], value, isExact, &output)
        case .notEqual(let key, let value): exclude(key, [value])
        case .among(let key, let values): join("should", values.map { .equal(key, $0) })
        case .notAmong(let key, let values): exclude(key, values)
        case .less(let key, let bound): Self.compare(key, .less, ["lt"], bound, isExact, &output)
        case .atMost(let key, let bound): Self.compare(key, .atMost, ["lte"], bound, isExact, &output)
        case .greater(let key, let bound): Self.compare(key, .greater, ["gt"], bound, isExact, &output)
        case .atLeast(let key, let bound): Self.compare(key, .atLeast, ["gte"], bound, isExact, &output)
        case .all(let filters): join("must", filters)
        case .any(let filters): join("should", filters)
        }
    }

    private static func clause(
        _ name: StaticString,
        _ output: inout JSONOutput,
        _ conditions: (inout JSONOutput) -> Void
    ) {
        output.raw("{\"")
        output.raw(name)
        output.raw("\":")
        conditions(&output)
        output.raw("}")
    }

    private static func compare(
        _ key: String,
        _ comparison: VectorComparison,
        _ signs: [StaticString],
        _ value: VectorValue,
        _ isExact: Bool,
        _ output: inout JSONOutput
    ) {
        if let large = QdrantLargeNumber(comparison, value) {
            return output.write(isExact ? large.condition(on: path(key)) : large.widerCondition(on: path(key)))
        }
        switch value {
        // Qdrant reads integers exactly, but not all doubles.
        case .double(let number): range(key, signs, Int(exactly: number).map(VectorValue.int) ?? value, &output)
        case .int: range(key, signs, value, &output)
        case .string, .bool:
            output.raw("{\"key\":")
            output.value(path(key))
            output.raw(",\"match\":{\"value\":")
            output.value(value)
            output.raw("}}")
        }
    }

    private static func range(
        _ key: String,
        _ comparisons: [StaticString],
        _ bound: VectorValue,
        _ output: inout JSONOutput
    ) {
        output.raw("{\"key\":")
        output.value(path(key))
        output.raw(",\"range\":{")
        for (index, comparison) in comparisons.enumerated() {
            output.raw(index == 0 ? "\"" : ",\"")
            output.raw(comparison)
            output.raw("\":")
            output.value(bound)
        }
        output.raw("}}")
    }

    /// In quotes, so that dots and brackets of the key are no path.
    private static func path(_ key: String) -> String { "metadata.\"\(key)\"" }
}
