/// Looks at every store, and checks that each misplaced collection can be moved exactly.
struct MovePlan {
    /// One collection on one store.
    struct Place: Hashable {
        let store: String
        let collection: String
    }

    let rebalance: VectorRebalance
    /// The layout that workers are leaving, or nil if the layout stays.
    let previous: VectorPlacement?
    /// Why each of these collections stays where it is.
    private(set) var problems: [Place: String] = [:]
    /// Parts of spread collections that hold only their own records.
    private var settled: Set<Place> = []
    /// Empty collections that `check` created.
    private var created: [(mover: CollectionMover, store: any VectorStore)] = []
    private var areStoresDistinct = false

    private static let probe = "chard-rebalance-probe"
    private var vectors: Vectors { rebalance.vectors }

    init(_ rebalance: VectorRebalance, from previous: VectorPlacement?) {
        self.rebalance = rebalance
        self.previous = previous
    }

    /// One mover for each collection that the stores hold in a wrong place now, except those with a problem.
    mutating func movers() async throws -> [CollectionMover] {
        var movers: [CollectionMover] = []
        for store in try stores() {
            for name in try await store.records.names() {
                let place = Place(store: store.name, collection: name)
                if name == Self.probe {
                    _ = try await store.base.deleteCollection(name)
                } else if problems[place] == nil, !settled.contains(place) {
                    let mover = CollectionMover(rebalance: rebalance, source: store, name: name, previous: previous)
                    if try await vectors.known({ try await mover.isNeeded() }) == true {
                        movers.append(mover)
                    } else if !mover.targets.isEmpty {
                        settled.insert(place)
                    }
                }
            }
        }
        if !movers.isEmpty, !areStoresDistinct { try await checkStoresAreDistinct() }
        return movers
    }

    /// Finds the problems that can be known before a record is moved.
    mutating func check() async throws {
        for mover in try await movers() {
            for name in mover.targets where previous?.stores(of: mover.name).contains(name) == false {
                let target = try MoveStore(vectors.store(name))
                if try await !target.records.names().contains(mover.name) { created.append((mover, target.base)) }
            }
            try await attempt(mover) { try await mover.check() }
        }
    }

    /// Runs one step for a collection. An error that a retry cannot fix becomes that collection's problem.
    mutating func attempt(_ mover: CollectionMover, _ step: () async throws -> Void) async throws {
        do {
            _ = try await mover.vectors.known(step)
        } catch let error as VectorError where !error.isRetriable {
            problems[Place(store: mover.source.name, collection: mover.name)] = error.description
        }
    }

    mutating func finished(_ mover: CollectionMover) {
        if mover.belongsHere { settled.insert(Place(store: mover.source.name, collection: mover.name)) }
    }

    /// Deletes the collections that `check` created and that are still empty.
    ///
    /// - Parameter onlyOrphans: Restricts this to those whose source a worker has deleted since.
    func deleteCreated(onlyOrphans: Bool) async throws {
        for (mover, store) in created {
            if onlyOrphans, try await mover.source.records.definition(of: mover.name) != nil { continue }
            try await mover.exclusively { _ in
                guard try await vectors.known({ try await store.count(mover.name) }) == 0 else { return }
                _ = try await store.deleteCollection(mover.name)
            }
        }
    }

    /// Lists the problems, followed by what they mean for the layout.
    func failure(_ consequence: String) -> VectorError {
        let lines = problems.map { "cannot move \"\($0.key.collection)\" off \($0.key.store): \($0.value)" }.sorted()
        return VectorError(.layout, (lines + [consequence]).joined(separator: "\n"))
    }

    private func stores() throws -> [MoveStore] {
        try vectors.stores.sorted { $0.key < $1.key }.map { try MoveStore($0.value) }
    }

    /// If two names led to one database, each record would pass as its own copy and be deleted. Addresses cannot show
    /// that, so an empty collection is created on one store and looked for on the others.
    private mutating func checkStoresAreDistinct() async throws {
        let stores = try stores()
        for (index, store) in stores.enumerated() {
            let others = stores[(index + 1)...].filter { $0.records.engine == store.records.engine }
            guard !others.isEmpty else { continue }
            _ = try await store.base.create(VectorCollection(name: Self.probe, dimension: 1, metric: .dot))
            var twin: String?
            for other in others where try await other.base.describe(Self.probe) != nil { twin = other.name }
            _ = try await store.base.deleteCollection(Self.probe)
            guard let twin else { continue }
            throw VectorError(
                .layout,
                "vector stores \(store.name) and \(twin) are the same database, so nothing was moved; give each store "
                    + "its own server or database in vectors.stores"
            )
        }
        areStoresDistinct = true
    }
}
