import ChardBuiltinTasks
import ChardTenantStore

/// How many rows and documents the stores hold, and their keys and IDs.
struct StoreContents {
    private struct Place {
        var count = 0
        var names: Set<String> = []
    }

    /// By a description of the table or collection.
    private var places: [String: Place] = [:]

    init(of stores: MemoryStores) async throws {
        var tables = (stores.rows as? MemoryRows)?.contents ?? []
        if let rows = stores.rows as? TenantRows {
            tables = try await TemporaryShard.contents(of: rows, logger: .errorsOnly)
        }
        for table in tables {
            places["\(Self.name(of: table.table)) of tenant \(table.tenant)"] = Place(
                count: table.count,
                names: Set(table.keys)
            )
        }
        for collection in try await stores.vectorStore.collections() {
            let ids = try await stores.vectorStore.ids(in: collection.name)
            places["documents in the collection \(collection.name)"] = Place(count: ids.count, names: Set(ids))
        }
    }

    private static func name(of table: String) -> String {
        switch table {
        case TableContents.appended: "appended rows"
        case TableContents.keyed: "keyed rows"
        default: "rows in the table \(table)"
        }
    }

    /// Forgets the keys and IDs that another undisturbed run lacks, such as random ones. They are still counted.
    mutating func keepNames(sharedWith other: StoreContents) {
        for place in places.keys { places[place]?.names.formIntersection(other.places[place]?.names ?? []) }
    }

    /// One line for each table or collection that differs.
    func differences(from expected: StoreContents) -> [String] {
        Set(places.keys).union(expected.places.keys).sorted().compactMap { name in
            let found = places[name] ?? Place()
            let wanted = expected.places[name] ?? Place()
            let missing = wanted.names.subtracting(found.names)
            guard found.count != wanted.count || !missing.isEmpty else { return nil }
            let count = found.count == wanted.count ? [] : ["\(found.count) instead of \(wanted.count)"]
            let details =
                Self.list(missing, as: "missing") + Self.list(found.names.subtracting(wanted.names), as: "new")
            return "\(name): " + (count + details).joined(separator: "; ")
        }
    }

    private static func list(_ names: Set<String>, as label: String) -> [String] {
        guard !names.isEmpty else { return [] }
        let shown = names.sorted().prefix(5).map { "\"\($0)\"" }.joined(separator: ", ")
        return ["\(label): \(shown)\(names.count > 5 ? ", …" : "")"]
    }
}
