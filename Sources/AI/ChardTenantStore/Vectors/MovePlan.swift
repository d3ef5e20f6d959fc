/// Finds the collections that a rebalance must move, and checks that each can be moved exactly.
struct MovePlan {
    /// One collection on one store.
    struct Location: Hashable {
        let store: String
        let collection: String
    }

    /// The copy of a mover's collection on one of its new stores.
    private struct Copy {
        let mover: CollectionMover
        let store: any VectorStore
    }

    let rebalance: VectorRebalance
    /// The layout that workers are leaving, or nil if the layout stays.
    let previous: VectorPlacement?
    /// The collections that cannot be moved, each with the reason.
    private(set) var problems: [Location: String] = [:]
    /// The parts of spread collections that hold only their own records, and need not be scanned again.
    private var settled: Set<Location> = []
    /// The empty collections that `check` has created.
    private var created: [Copy] = []
    /// Whether `checkStoresAreDistinct` has passed.
    private var areStoresDistinct = false

    /// The name of the temporary collection that reveals two stores with the same database.
    private static let probeCollection = "chard-rebalance-probe"
    private var vectors: Vectors { rebalance.vectors }

    init(_ rebalance: VectorRebalance, from previous: VectorPlacement?) {
        self.rebalance = rebalance
        self.previous = previous
    }

    /// Returns a mover for each collection that is on a wrong store now, except for those with a problem.
    mutating func movers() async throws -> [CollectionMover] {
        var movers: [CollectionMover] = []
        for store in try stores() {
            for name in try await store.records.names() {
                // An interrupted rebalance may have left its probe behind.
                if name == Self.probeCollection {
                    _ = try await store.base.deleteCollection(name)
                    continue
                }

                if let mover = try await examine(name, on: store) { movers.append(mover) }
            }
        }

        if !movers.isEmpty, !areStoresDistinct { try await checkStoresAreDistinct() }
        return movers
    }

    /// Returns a mover if the collection needs one. Otherwise it marks a spread collection as settled.
    private mutating func examine(_ collection: String, on store: MoveStore) async throws -> CollectionMover? {
        let location = Location(store: store.name, collection: collection)
        guard problems[location] == nil, !settled.contains(location) else { return nil }

        let mover = CollectionMover(rebalance: rebalance, source: store, name: collection, previous: previous)
        // A collection that was deleted meanwhile needs no move.
        let isNeeded = try await vectors.known { try await mover.isNeeded() } ?? false
        if isNeeded { return mover }
        if !mover.targets.isEmpty { settled.insert(location) }
        return nil
    }

    /// Finds the problems that can be known before a record is moved.
    mutating func check() async throws {
        for mover in try await movers() {
            created += try await missingCopies(of: mover)
            try await attempt(mover) { try await mover.check() }
        }
    }

    /// Returns the copies that checking a collection will create on stores where workers do not look for it yet.
    private func missingCopies(of mover: CollectionMover) async throws -> [Copy] {
        guard let storesInUse = previous?.stores(of: mover.name) else { return [] }
        var copies: [Copy] = []
        for name in mover.targets where !storesInUse.contains(name) {
            let target = try MoveStore(vectors.store(name))
            let existingNames = try await target.records.names()
            if !existingNames.contains(mover.name) { copies.append(Copy(mover: mover, store: target.base)) }
        }
        return copies
    }

    /// Runs one step for a collection. An error that a retry cannot fix becomes that collection's problem.
    mutating func attempt(_ mover: CollectionMover, _ step: () async throws -> Void) async throws {
        do {
            _ = try await mover.vectors.known(step)
        } catch let error as VectorError where !error.isRetriable {
            problems[Location(store: mover.source.name, collection: mover.name)] = error.description
        }
    }

    /// Records that a mover has moved all its records.
    mutating func finished(_ mover: CollectionMover) {
        if mover.belongsHere { settled.insert(Location(store: mover.source.name, collection: mover.name)) }
    }

    /// Deletes the collections that `check` created and that are still empty.
    ///
    /// - Parameter onlyOrphans: Restricts this to those whose source a worker has deleted since.
    func deleteCreated(onlyOrphans: Bool) async throws {
        for copy in created {
            let name = copy.mover.name
            if onlyOrphans, try await copy.mover.source.records.definition(of: name) != nil { continue }
            try await copy.mover.exclusively { _ in
                let recordCount = try await vectors.known { try await copy.store.count(name) }
                if recordCount == 0 { _ = try await copy.store.deleteCollection(name) }
            }
        }
    }

    /// Returns an error that lists the problems, followed by what they mean for the layout.
    func failure(_ consequence: String) -> VectorError {
        let lines = problems.map { location, reason in
            "cannot move \"\(location.collection)\" off \(location.store): \(reason)"
        }
        return VectorError(.layout, (lines.sorted() + [consequence]).joined(separator: "\n"))
    }

    private func stores() throws -> [MoveStore] {
        try vectors.stores.sorted { $0.key < $1.key }.map { try MoveStore($0.value) }
    }

    /// Checks that no two stores are the same database.
    ///
    /// If two names led to one database, each record would pass as its own copy and be deleted. Addresses cannot show
    /// that, so an empty collection is created on one store and looked for on the others.
    private mutating func checkStoresAreDistinct() async throws {
        let stores = try stores()
        for (index, store) in stores.enumerated() {
            let others = stores[(index + 1)...].filter { $0.records.engine == store.records.engine }
            guard !others.isEmpty else { continue }

            _ = try await store.base.create(VectorCollection(name: Self.probeCollection, dimension: 1, metric: .dot))
            var duplicateStore: String?
            for other in others where try await other.base.describe(Self.probeCollection) != nil {
                duplicateStore = other.name
            }
            _ = try await store.base.deleteCollection(Self.probeCollection)

            guard let duplicateStore else { continue }
            throw VectorError(
                .layout,
                "vector stores \(store.name) and \(duplicateStore) are the same database, so nothing was moved; "
                    + "give each store its own server or database in vectors.stores"
            )
        }
        areStoresDistinct = true
    }
}
