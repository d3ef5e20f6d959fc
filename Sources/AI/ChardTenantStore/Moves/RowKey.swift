import ChardPostgres

/// The primary key of a row of `agent_data`.
struct RowKey: Sendable, Hashable, Comparable, Codable {
    let tenant: Int
    let id: Int

    /// SQL for the rows `r` of `table` whose keys are in `$1` and `$2`. See `parameters`.
    static func join(_ table: String) -> String {
        "unnest($1::int[], $2::bigint[]) AS k (tenant_id, id) JOIN \(table) r USING (tenant_id, id)"
    }

    /// The two parameters of `join`: an array of the tenants and one of the IDs.
    static func parameters(_ keys: some Collection<RowKey>) -> [PostgresValue] {
        [ArrayText.of(keys.map(\.tenant)), ArrayText.of(keys.map(\.id))]
    }

    static func < (left: RowKey, right: RowKey) -> Bool {
        left.tenant == right.tenant ? left.id < right.id : left.tenant < right.tenant
    }

    /// The smallest key that follows this one.
    var next: RowKey {
        guard id < .max else { return RowKey(tenant: tenant + 1, id: .min) }
        return RowKey(tenant: tenant, id: id + 1)
    }
}

extension RowKey {
    init(_ row: PostgresRow) throws {
        self.init(tenant: try row.int("tenant_id"), id: try row.int("id"))
    }
}

extension RowKey: CustomStringConvertible {
    var description: String { "row \(id) of tenant \(tenant)" }
}
