import ChardBuiltinTasks
import ChardTenantStore

/// A summary of a test's stores, for comparing two runs: how many rows and documents they hold, and their keys and IDs.
struct StoreContents {
    /// The contents of one table of one tenant, or of one collection.
    private struct Summary {
        var count = 0
        /// The keys of the rows, or the IDs of the documents.
        var names: Set<String> = []
    }

    /// The summaries, by a description of the table or collection.
    private var summaries: [String: Summary] = [:]

    init(of stores: MemoryStores) async throws {
        var tables = (stores.rows as? MemoryRows)?.contents ?? []
        if let rows = stores.rows as? TenantRows {
            tables = try await TemporaryShard.contents(of: rows, logger: .errorsOnly)
        }
        for table in tables {
            let label = "\(Self.name(of: table.table)) of tenant \(table.tenant)"
            summaries[label] = Summary(count: table.count, names: Set(table.keys))
        }

        for collection in try await stores.vectorStore.collections() {
            let ids = try await stores.vectorStore.ids(in: collection.name)
            summaries["documents in the collection \(collection.name)"] = Summary(count: ids.count, names: Set(ids))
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
        for label in summaries.keys {
            summaries[label]?.names.formIntersection(other.summaries[label]?.names ?? [])
        }
    }

    /// Returns one line for each table or collection that differs.
    func differences(from expected: StoreContents) -> [String] {
        Set(summaries.keys).union(expected.summaries.keys).sorted().compactMap { name in
            let actual = summaries[name] ?? Summary()
            let wanted = expected.summaries[name] ?? Summary()
            let missing = wanted.names.subtracting(actual.names)
            guard actual.count != wanted.count || !missing.isEmpty else { return nil }

            var details: [String] = []
            if actual.count != wanted.count {
                details.append("\(actual.count) instead of \(wanted.count)")
            }
            if !missing.isEmpty {
                details.append("missing: \(Self.abbreviate(missing))")
            }
            let added = actual.names.subtracting(wanted.names)
            if !added.isEmpty {
                details.append("new: \(Self.abbreviate(added))")
            }
            return "\(name): " + details.joined(separator: "; ")
        }
    }

    /// Lists the first few names in quotes.
    private static func abbreviate(_ names: Set<String>, limit: Int = 5) -> String {
        let shown = names.sorted().prefix(limit).map { "\"\($0)\"" }.joined(separator: ", ")
        return names.count > limit ? "\(shown), …" : shown
    }
}
