/// The steps that precede moving a collection's records.
extension CollectionMover {
    /// Transfers by the name of their target store.
    typealias Transfers = [String: RecordTransfer]

    /// Whether anything has to be moved or created. For a spread collection, this lists all its keys.
    func isNeeded() async throws -> Bool {
        if !belongsHere { return true }
        if targets.isEmpty { return false }
        if previous != nil { return true }

        var hasMisplacedRecords = false
        let isComplete = try await source.scan(name, page: vectors.options.movePage) { page in
            hasMisplacedRecords = hasMisplacedRecords || !batches(of: page, by: rebalance.target).isEmpty
            return []
        }
        return hasMisplacedRecords || !isComplete
    }

    /// Creates the collection on its new stores, and throws if its settings or any record cannot be moved exactly.
    /// It changes no record.
    func check() async throws {
        guard let definition = try await source.records.definition(of: name) else { return }
        try await checkEngineChanges(definition)
        guard let newTransfers = try await prepare() else { return }

        let transfers = try await addingPreviousStores(to: newTransfers, definition: definition)
        try await checkConflicts(in: droppingEmptyTargets(from: transfers))
    }

    /// Adds the stores of the previous layout, because a stranded record must also agree with the one that workers use
    /// now.
    private func addingPreviousStores(
        to transfers: Transfers,
        definition: CollectionDefinition
    ) async throws -> Transfers {
        guard let previous else { return transfers }
        var transfers = transfers
        for store in previous.stores(of: name) where store != source.name && transfers[store] == nil {
            transfers[store] = try await transfer(to: try MoveStore(vectors.store(store)), definition: definition)
        }
        return transfers
    }

    /// Drops the transfers to empty collections, which cannot have a conflicting record.
    private func droppingEmptyTargets(from transfers: Transfers) async throws -> Transfers {
        var remaining = transfers
        for (store, transfer) in transfers where try await transfer.target.base.count(name) == 0 {
            remaining[store] = nil
        }
        return remaining
    }

    /// Throws if a target has a different record under the ID of one that belongs there in either layout.
    private func checkConflicts(in transfers: Transfers) async throws {
        guard !transfers.isEmpty else { return }
        let placements = [rebalance.target, previous].compactMap(\.self)
        try await source.scan(name, page: vectors.options.movePage) { page in
            for placement in placements {
                for batch in batches(of: page, by: placement) {
                    try await transfers[batch.store]?.check(batch.keys)
                }
            }
            return []
        }
    }

    /// Creates the collection on its new stores, and compares the settings.
    ///
    /// - Returns: A transfer for each new store, or nil if the source collection is gone.
    func prepare() async throws -> Transfers? {
        guard let definition = try await source.records.definition(of: name) else { return nil }
        var transfers: Transfers = [:]
        for store in targets {
            let target = try MoveStore(vectors.store(store))
            try await create(on: target, like: definition)
            guard let transfer = try await transfer(to: target, definition: definition) else {
                throw VectorError(.layout, "its copy on \(store) was deleted; stop the program that deletes it")
            }
            if let difference = transfer.settingsDifference {
                throw VectorError(
                    .layout,
                    "the collection of that name on \(store) differs in \(difference); give both the same settings, "
                        + "or rename or delete one of them"
                )
            }
            transfers[store] = transfer
        }
        return transfers
    }

    private func create(on target: MoveStore, like definition: CollectionDefinition) async throws {
        if let obstacle = definition.obstacle {
            throw VectorError(.layout, "its setting \(obstacle) cannot be copied; move it with the store's own tools")
        }
        guard let change = EngineChange(from: source, to: target, definition) else {
            return try await target.records.create(name, like: definition)
        }
        _ = try await target.base.create(try change.collection(named: name))
    }

    /// Converts every record that goes to another engine, without writing it.
    private func checkEngineChanges(_ definition: CollectionDefinition) async throws {
        var changes: [String: EngineChange] = [:]
        for store in targets {
            changes[store] = EngineChange(from: source, to: try MoveStore(vectors.store(store)), definition)
            _ = try changes[store]?.collection(named: name)
        }
        guard !changes.isEmpty else { return }

        try await source.scan(name, page: vectors.options.movePage) { page in
            for batch in batches(of: page, by: rebalance.target) {
                guard let change = changes[batch.store] else { continue }
                for record in try await source.records.records(batch.keys, in: name) {
                    _ = try change.converted(record)
                }
            }
            return []
        }
    }

    /// Returns the transfer to a store, or nil if the collection does not exist there.
    private func transfer(to target: MoveStore, definition: CollectionDefinition) async throws -> RecordTransfer? {
        guard let copyDefinition = try await target.records.definition(of: name) else { return nil }
        return RecordTransfer(
            collection: name,
            source: source,
            target: target,
            definition: definition,
            copyDefinition: copyDefinition
        )
    }
}
