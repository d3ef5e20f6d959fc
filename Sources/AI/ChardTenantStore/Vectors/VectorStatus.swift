/// What the vector stores hold, for a person.
package struct VectorStatus: Sendable {
    package struct Store: Sendable {
        package var name: String
        package var address: String
        /// Why it does not answer; nil when it does.
        package var problem: String?
        package var collections: [Collection] = []
    }

    package struct Collection: Sendable {
        package var name: String
        package var dimension: Int?
        package var metric: VectorMetric
        package var points: Int
        /// Whether the layout in force, or the pending one, wants it there.
        package var belongsHere: Bool
        package var isSpread: Bool
        /// The points that belong on another store. Nil if they were not counted.
        package var misplaced: Int?
    }

    package var inForce: VectorLayout
    package var pending: VectorLayout?
    /// What the settings ask for.
    package var wanted: VectorLayout
    package var stores: [Store]

    /// Asks all stores at once. Throws when the state of the layout can't be read; a store that does not answer is part
    /// of the status. `countingMisplaced` lists all IDs of spread collections.
    package static func of(_ vectors: Vectors, countingMisplaced: Bool = false) async throws -> VectorStatus {
        let wanted = vectors.options.layout
        let state = try await vectors.coordination?.state(adopting: wanted) ?? VectorLayoutState(inForce: wanted)
        let placement = VectorPlacement(state.pending ?? state.inForce)
        let stores = await withTaskGroup(of: Store.self) { group in
            for store in vectors.stores.values {
                group.addTask {
                    await look(at: store, placement, page: countingMisplaced ? vectors.options.movePage : nil)
                }
            }
            return await group.reduce(into: []) { $0.append($1) }
        }
        return VectorStatus(
            inForce: state.inForce,
            pending: state.pending,
            wanted: wanted,
            stores: stores.sorted { $0.name < $1.name }
        )
    }

    private static func look(at store: any VectorStore, _ placement: VectorPlacement, page: Int?) async -> Store {
        var status = Store(name: store.name, address: store.address)
        do {
            for found in try await store.collections() {
                do {
                    var collection = Collection(
                        name: found.name,
                        dimension: found.dimension,
                        metric: found.metric,
                        points: try await store.count(found.name),
                        belongsHere: placement.stores(of: found.name).contains(store.name),
                        isSpread: placement.layout.spreads(found.name)
                    )
                    if !collection.belongsHere || !collection.isSpread {
                        collection.misplaced = collection.belongsHere ? 0 : collection.points
                    } else if let page {
                        collection.misplaced = try await misplaced(in: found.name, of: store, placement, page: page)
                    }
                    status.collections.append(collection)
                } catch let error as VectorError {
                    // One that has just been deleted is not there.
                    guard case .unknownCollection = error.kind else { throw error }
                }
            }
        } catch {
            status.problem = "\(error)"
        }
        return status
    }

    private static func misplaced(
        in collection: String,
        of store: any VectorStore,
        _ placement: VectorPlacement,
        page: Int
    ) async throws -> Int? {
        let owner = placement.owners(in: collection)
        var count = 0
        let isComplete = try await MoveStore(store).scan(collection, page: page) { keys in
            count += keys.count { owner($0.id) != store.name }
            return []
        }
        return isComplete ? count : nil
    }
}
