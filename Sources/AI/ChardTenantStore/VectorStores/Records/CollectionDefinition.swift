import ChardAIClients

/// Everything that a store holds about a collection, apart from its records.
package struct CollectionDefinition: Sendable {
    /// The tolerances for cosine vectors that a store keeps in 32-bit and in 16-bit floats.
    static let float32Tolerance: Float = 1e-5
    static let float16Tolerance: Float = 2e-3

    /// What the same engine needs to create the collection.
    var original: RawJSON = [:]
    /// Settings that a copy must have exactly.
    var exact: RawJSON = [:]
    /// Settings that a copy must have at least. A newer server may add others.
    var required: RawJSON = [:]
    var dimension: Int?
    var metric: VectorMetric
    /// The share by which the store changes a vector's elements, because it scales cosine vectors in 32-bit floats.
    var tolerance: Float = 0
    /// Whether a worker created the collection. Workers do not rely on the length of cosine vectors.
    var isFromWorker = false
    /// The first setting that no other engine can store, or nil.
    var specialty: String?
    /// The first setting that cannot be copied at all, or nil.
    var obstacle: String?

    /// Returns the first setting that is different in a copy on the same engine, or nil.
    func difference(in copy: CollectionDefinition) -> String? {
        let path = exact.difference(in: copy.exact) ?? required.difference(in: copy.required, allowingMore: true)
        return path?.joined(separator: ".") ?? shapeDifference(in: copy)
    }

    /// Returns the first setting that is different in a copy on another engine, or nil. Only the dimension and the
    /// metric are comparable.
    func shapeDifference(in copy: CollectionDefinition) -> String? {
        if let dimension, let other = copy.dimension, dimension != other { return "dimension" }
        return metric == copy.metric ? nil : "metric"
    }
}
