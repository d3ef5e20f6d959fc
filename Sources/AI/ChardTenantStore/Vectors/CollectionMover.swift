/// Moves the records of one collection off one store, as far as they belong elsewhere.
///
/// A first pass copies and verifies all records. A second pass compares each batch again and deletes it from the source.
struct CollectionMover: Sendable {
    let rebalance: VectorRebalance
    let source: MoveStore
    let name: String
    /// The layout that workers are leaving, or nil if the layout stays. Workers read and delete records at their place in
    /// it. A record anywhere else is stranded: workers do not see it.
    let previous: VectorPlacement?
    /// Between batches, so that writers that wait get their turn.
    private static let pause = Duration.milliseconds(25)
    /// How often new records may appear at the source before the move fails.
    static let rounds = 5

    var vectors: Vectors { rebalance.vectors }
    var belongsHere: Bool { rebalance.target.stores(of: name).contains(source.name) }
    /// The other stores that get a part of the collection.
    var targets: [String] { rebalance.target.stores(of: name).filter { $0 != source.name } }

    /// Adds to the report as it goes, so that a failure leaves the numbers right.
    func run(_ report: inout VectorRebalance.Report) async throws {
        var isCopied = previous?.stores(of: name).contains(source.name) != true
        for round in 0..<Self.rounds {
            do {
                guard let transfers = try await exclusively({ _ in try await prepare() }) else { return }
                if !isCopied { _ = try await pass(transfers, deleting: false, &report) }
                isCopied = true
                let isClean = try await pass(transfers, deleting: true, &report)
                if belongsHere, isClean { return }
                if !belongsHere, isClean || round == 0, try await exclusively({ _ in try await clear() }) {
                    report.clearedCollections += 1
                    return
                }
                // Records that appear now come from another program. Do not delete the collection between its writes.
                if round > 0 { try await Task.sleep(for: vectors.options.stateLifetime) }
            } catch let error as VectorError {
                // A worker has deleted the collection. The next round sees what is left.
                guard case .unknownCollection = error.kind else { throw error }
            }
        }
        throw VectorError(.layout, "new records keep arriving on \(source.name); stop the program that writes them")
    }

    /// The keys that belong on another store, in batches for one store each.
    func batches(of keys: [RecordKey], by placement: VectorPlacement) -> [(store: String, keys: [RecordKey])] {
        let owner = placement.owners(in: name)
        let size = vectors.options.moveBatch
        return Vectors.grouped(keys, by: { owner($0.id) }).filter { $0.0 != source.name }.flatMap { store, keys in
            stride(from: 0, to: keys.count, by: size).map { (store, Array(keys[$0..<min($0 + size, keys.count)])) }
        }
    }

    /// Returns whether the pass saw the whole collection, and found nothing to move.
    private func pass(
        _ transfers: [String: RecordTransfer],
        deleting: Bool,
        _ report: inout VectorRebalance.Report
    ) async throws -> Bool {
        var foundAny = false
        let isComplete = try await source.scan(name, page: vectors.options.movePage) { page in
            var deleted: Set<RecordKey> = []
            // Workers may change the copy of a stranded record, so it is deleted as soon as it is copied.
            for batch in batches(of: deleting ? page : page.filter(isSeenByWorkers), by: rebalance.target) {
                guard let transfer = transfers[batch.store] else { continue }
                foundAny = true
                try await exclusively { lease in
                    let verified = try await transfer.copy(batch.keys, lease: lease, mayReplace: isValidHere)
                    guard deleting else { return }
                    try await lease.check()
                    try await source.records.delete(verified, from: name)
                    report.movedPoints += verified.count
                    deleted.formUnion(batch.keys)
                }
                if previous != nil { try await Task.sleep(for: Self.pause) }
            }
            return deleted
        }
        return isComplete && !foundAny
    }

    private func isSeenByWorkers(_ key: RecordKey) -> Bool { previous?.owners(in: name)(key.id) == source.name }

    /// A worker's write succeeds only after it has deleted the record from its previous store. So a record that is still
    /// there is the valid one, unless Redis has lost the move and workers no longer look there.
    private func isValidHere(_ key: RecordKey) async throws -> Bool {
        guard isSeenByWorkers(key) else { return false }
        let layout = rebalance.target.layout
        return try await rebalance.coordination.state(adopting: layout).pending == layout
    }

    /// Deletes the collection here if it is empty, and its settings are still those of the copies.
    private func clear() async throws -> Bool {
        guard try await prepare() != nil, try await source.base.count(name) == 0 else { return false }
        return try await source.base.deleteCollection(name)
    }

    /// Runs `body` while no worker writes to the collection.
    func exclusively<Value>(_ body: (MoveLease) async throws -> Value) async throws -> Value {
        let lease = MoveLease(rebalance: rebalance, collection: name)
        do {
            try await lease.take()
            let value = try await body(lease)
            await lease.release()
            return value
        } catch {
            await lease.release()
            throw error
        }
    }
}
