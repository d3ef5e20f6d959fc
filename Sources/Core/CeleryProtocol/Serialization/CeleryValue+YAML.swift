import Yams

extension CeleryValue {
    /// What a node of a settings file means, by the rules that bodies in YAML are read by.
    ///
    /// - Parameter reading: Gives a scalar another meaning; nil leaves it.
    /// - Throws: `SerializationError` for tags that mean nothing here, and for what is nested too deep or too large.
    package init(
        yaml node: Node,
        reading: @escaping (Node.Scalar) -> CeleryValue? = { _ in nil }
    ) throws(SerializationError) {
        var converter = YAMLConverter(maxDepth: 50, budget: 100_000, reading: reading)
        self = try converter.value(node, depth: 0)
    }
}
