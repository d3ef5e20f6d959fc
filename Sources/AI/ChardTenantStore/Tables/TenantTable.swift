import ChardPostgres

/// The tables beside `agent_data` whose rows belong to tenants: keyed rows, transaction records and the app's own.
enum TenantTable {
    /// The table that records which named transactions have committed.
    static let records = "chard.transactions"

    /// A query for each table's `relation` and quoted `name`. The table of records comes first, as it does in every
    /// named transaction, so that locking the tables in this order cannot deadlock with one.
    static let catalog = """
        SELECT c.oid AS relation, format('%I.%I', n.nspname, c.relname) AS name
        FROM pg_policy p JOIN pg_class c ON c.oid = p.polrelid JOIN pg_namespace n ON n.oid = c.relnamespace
        WHERE p.polname = 'chard_tenant' AND NOT c.relispartition
        ORDER BY (n.nspname, c.relname) <> ('chard', 'transactions'), n.nspname, c.relname
        """

    /// SQL for a table itself and for its partitions, as `relid`.
    static func tree(of relation: String) -> String {
        "(SELECT \(relation)::oid AS relid UNION SELECT relid::oid FROM pg_partition_tree(\(relation)))"
    }

    /// Returns the tables' quoted names, in the order of `catalog`.
    static func names(on pool: PostgresPool) async throws -> [String] {
        try await pool.query(catalog).map { try $0.text("name") }
    }
}
