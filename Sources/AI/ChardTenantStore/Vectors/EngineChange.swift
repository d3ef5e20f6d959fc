import ChardAIClients

/// Converts a collection and its records for another engine, and throws if that would lose anything.
struct EngineChange {
    /// How far from 1 the length of a vector may be for it to count as normalized.
    private static let lengthTolerance = 1e-5

    private let source: MoveStore
    private let target: MoveStore
    private let definition: CollectionDefinition

    /// Returns nil if both stores have the same engine.
    init?(from source: MoveStore, to target: MoveStore, _ definition: CollectionDefinition) {
        guard source.records.engine != target.records.engine else { return nil }
        self.source = source
        self.target = target
        self.definition = definition
    }

    /// Returns the collection to create on the target.
    func collection(named name: String) throws(VectorError) -> VectorCollection {
        if let specialty = definition.specialty { throw loss(of: "its setting \"\(specialty)\"") }
        guard let dimension = definition.dimension else { throw loss(of: "a collection without a dimension") }
        return VectorCollection(name: name, dimension: dimension, metric: definition.metric)
    }

    /// Returns a record in the target's format. A record fits another engine if the part that all engines share is
    /// enough to rebuild it.
    func converted(_ record: StoredRecord) throws(VectorError) -> StoredRecord {
        var point = source.records.point(of: record)
        if let field = record.difference(in: source.records.record(of: point), tolerance: 0) {
            throw loss(ofField: field, in: record)
        }

        let length = point.vector.reduce(0.0) { $0 + Double($1) * Double($1) }.squareRoot()
        if definition.metric == .cosine, target.records.normalizesCosine, length > 0 {
            // Workers do not rely on the length of cosine vectors, but other programs may.
            if !definition.isFromWorker, abs(length - 1) > Self.lengthTolerance {
                throw loss(ofField: "vector length", in: record)
            }
            point.vector = point.vector.map { Float(Double($0) / length) }
        }

        if let key = point.metadata.keys.first(where: { VectorRules.isReserved(key: $0) }) {
            throw loss(ofField: "metadata.\(key)", in: record)
        }
        return target.records.record(of: point)
    }

    private func loss(ofField field: String, in record: StoredRecord) -> VectorError {
        loss(of: "the field \"\(field)\" of \(record.key.label)")
    }

    private func loss(of part: String) -> VectorError {
        VectorError(
            .layout,
            "\(target.records.engine) on \(target.name) cannot keep \(part); choose a layout that keeps the collection "
                + "on \(source.records.engine)"
        )
    }
}
