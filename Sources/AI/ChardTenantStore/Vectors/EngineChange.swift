import ChardAIClients

/// Converts a collection and its records for another engine, and throws if that would lose anything.
struct EngineChange {
    private let source: MoveStore
    private let target: MoveStore
    private let definition: CollectionDefinition

    /// Nil if both stores have the same engine.
    init?(from source: MoveStore, to target: MoveStore, _ definition: CollectionDefinition) {
        guard source.records.engine != target.records.engine else { return nil }
        self.source = source
        self.target = target
        self.definition = definition
    }

    func collection(named name: String) throws(VectorError) -> VectorCollection {
        if let specialty = definition.specialty { throw loss(of: "its setting \"\(specialty)\"") }
        guard let dimension = definition.dimension else { throw loss(of: "a collection without a dimension") }
        return VectorCollection(name: name, dimension: dimension, metric: definition.metric)
    }

    /// A record fits another engine if its common part is enough to rebuild it.
    func converted(_ record: StoredRecord) throws(VectorError) -> StoredRecord {
        var point = source.records.point(of: record)
        var lost = record.difference(in: source.records.record(of: point), tolerance: 0)
        let length = point.vector.reduce(0.0) { $0 + Double($1) * Double($1) }.squareRoot()
        if definition.metric == .cosine, target.records.normalizesCosine, length > 0 {
            if !definition.isFromWorker, abs(length - 1) > 1e-5 { lost = lost ?? "vector length" }
            point.vector = point.vector.map { Float(Double($0) / length) }
        }
        lost = lost ?? point.metadata.keys.first { VectorRules.isReserved(key: $0) }.map { "metadata.\($0)" }
        if let lost { throw loss(of: "the field \"\(lost)\" of \(record.key.label)") }
        return target.records.record(of: point)
    }

    private func loss(of part: String) -> VectorError {
        VectorError(
            .layout,
            "\(target.records.engine) on \(target.name) cannot keep \(part); choose a layout that keeps the collection "
                + "on \(source.records.engine)"
        )
    }
}
