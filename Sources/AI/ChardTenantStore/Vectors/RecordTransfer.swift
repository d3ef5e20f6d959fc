import ChardAIClients

/// Copies records of one collection from one store to another, and compares them field by field.
struct RecordTransfer: Sendable {
    /// A record of the source, and what the target holds under its key.
    struct Pair {
        let key: RecordKey
        /// The record in the target's format.
        let expected: StoredRecord
        /// The record that the target holds, if any.
        let copy: StoredRecord?
    }

    let collection: String
    let source: MoveStore
    let target: MoveStore
    /// The collection's definition at the source.
    let definition: CollectionDefinition
    /// The collection's definition at the target.
    let copyDefinition: CollectionDefinition

    var changesEngine: Bool { source.records.engine != target.records.engine }
    private var change: EngineChange? { EngineChange(from: source, to: target, definition) }
    private var tolerance: Float { max(definition.tolerance, copyDefinition.tolerance) }

    /// The first setting in which the target's collection differs from the source's, or nil.
    var settingsDifference: String? {
        guard changesEngine else { return definition.difference(in: copyDefinition) }
        return definition.shapeDifference(in: copyDefinition) ?? copyDefinition.specialty
    }

    /// Throws if the target has a different record with the same ID.
    func check(_ keys: [RecordKey]) async throws {
        for pair in try await read(keys) where isConflict(pair) { throw conflictError(pair) }
    }

    /// Copies records, and reads them back. A record whose doubles come back changed is written again with the next
    /// ``DoubleSpelling``.
    ///
    /// - Returns: The keys whose records the target holds exactly. Keys without a record are left out.
    /// - Parameter mayReplace: Whether the source's record is the valid one if the target has a different one.
    func copy(
        _ keys: [RecordKey],
        lease: MoveLease,
        mayReplace: (RecordKey) async throws -> Bool
    ) async throws -> [RecordKey] {
        var verified: [RecordKey] = []
        var spellings = DoubleSpelling.allCases[...]
        var pendingKeys = keys
        while true {
            let pairs = try await read(pendingKeys)
            let (matches, mismatches) = compare(pairs)
            verified += matches.map(\.key)
            guard let first = mismatches.first else { return verified }

            for pair in mismatches where isConflict(pair) {
                guard try await mayReplace(pair.key) else { throw conflictError(pair) }
            }

            try await lease.check()
            // Readers prefer the target, so a wrong copy must not stay there.
            try await target.records.delete(mismatches.compactMap(\.copy?.key), from: collection)

            guard let spelling = spellings.popFirst() else { throw inexactCopyError(first) }
            try await target.records.add(mismatches.map(\.expected), to: collection, spelling: spelling)
            pendingKeys = mismatches.map(\.key)
        }
    }

    /// Reads the records from both stores. The source is read last, so that as little time as possible passes before
    /// its records are deleted.
    private func read(_ keys: [RecordKey]) async throws -> [Pair] {
        let targetKeys = changesEngine ? keys.map { target.records.key(for: $0.id) } : keys
        let targetRecords = try await target.records.records(targetKeys, in: collection)
        let copies = Dictionary(targetRecords.map { ($0.key, $0) }) { first, _ in first }
        return try await source.records.records(keys, in: collection).map { record in
            let expected = try change?.converted(record) ?? record
            return Pair(key: record.key, expected: expected, copy: copies[expected.key])
        }
    }

    /// Separates the records that the target holds exactly from those that are different or missing there.
    private func compare(_ pairs: [Pair]) -> (matches: [Pair], mismatches: [Pair]) {
        var matches: [Pair] = []
        var mismatches: [Pair] = []
        for pair in pairs {
            if difference(pair) == nil {
                matches.append(pair)
            } else {
                mismatches.append(pair)
            }
        }
        return (matches, mismatches)
    }

    /// Names the first field in which the copy differs, or returns nil if there is none.
    private func difference(_ pair: Pair, precision: RawJSON.Precision = .exact) -> String? {
        guard let copy = pair.copy else { return "every field" }
        return pair.expected.difference(in: copy, tolerance: tolerance, precision)
    }

    /// Whether the target has a different record of its own. A copy whose doubles were rounded is only an earlier
    /// attempt.
    private func isConflict(_ pair: Pair) -> Bool { pair.copy != nil && difference(pair, precision: .nearly) != nil }

    private func conflictError(_ pair: Pair) -> VectorError {
        let field = difference(pair, precision: .nearly) ?? "a field"
        return VectorError(
            .layout,
            "\(target.name) also has \(pair.key.label), with a difference in \(field); "
                + "delete the outdated record, or rename one of the two collections"
        )
    }

    private func inexactCopyError(_ pair: Pair) -> VectorError {
        let field = difference(pair) ?? "a field"
        return VectorError(
            .layout,
            "the copy of \(pair.key.label) on \(target.name) differs in \(field); "
                + "stop other programs that write to the collection, or check that both stores run the same version"
        )
    }
}
