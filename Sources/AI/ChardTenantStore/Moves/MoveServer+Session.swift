import ChardPostgres

extension MoveServer {
    /// The settings of each of the mover's transactions. They ensure that:
    ///
    /// - values have the same exact text form on both servers,
    /// - a policy that would hide rows causes an error,
    /// - the triggers of `MoveWatch` ignore the mover,
    /// - the operators of extensions' types are found, and
    /// - commits are durable.
    private static let settings: PostgresStatement = """
        SELECT set_config(name, value, true) FROM (VALUES
            ('datestyle', 'ISO, YMD'), ('timezone', 'UTC'), ('intervalstyle', 'postgres'), ('extra_float_digits', '3'),
            ('bytea_output', 'hex'), ('lc_monetary', 'C'), ('row_security', 'off'), ('chard.mover', 'on'),
            ('search_path', concat_ws(', ', 'public', (
                SELECT string_agg(DISTINCT extnamespace::regnamespace::text, ', ') FROM pg_extension
                WHERE extnamespace <> 'pg_catalog'::regnamespace
            ))),
            ('synchronous_commit', replace(current_setting('synchronous_commit'), 'off', 'on'))
        ) AS s (name, value)
        """

    /// Makes lookups use the primary key. A partition that is being filled has no useful statistics.
    static let byKey: PostgresStatement = """
        SELECT set_config(name, 'off', true), set_config('plan_cache_mode', 'force_custom_plan', true)
        FROM unnest('{enable_seqscan, enable_bitmapscan, enable_hashjoin, enable_mergejoin, jit}'::text[]) AS name
        """

    /// Runs a statement that finds rows by their primary key.
    func lookUp(_ sql: String, _ parameters: [PostgresValue]) async throws -> PostgresRows {
        try await pool.pipeline([Self.settings, Self.byKey, PostgresStatement(sql, parameters)])[2]
    }

    /// Leaves the primary key as the only index for an ORDER BY of its columns. Do not use it for a plain join, where
    /// PostgreSQL would then scan the whole table to avoid a sort.
    static let inKeyOrder: PostgresStatement = """
        SELECT set_config('enable_sort', 'off', true), set_config('enable_incremental_sort', 'off', true)
        """

    /// Runs a statement that reads rows in the order of their primary key.
    func scan(_ sql: String, _ parameters: [PostgresValue]) async throws -> PostgresRows {
        try await pool.pipeline([Self.settings, Self.byKey, Self.inKeyOrder, PostgresStatement(sql, parameters)])[3]
    }

    /// Reads the catalog. The names that it returns are valid in the mover's other statements.
    func describe(_ sql: String, _ parameters: [PostgresValue] = []) async throws -> PostgresRows {
        try await pool.pipeline([Self.settings, PostgresStatement(sql, parameters)])[1]
    }

    /// Runs a writing transaction with the mover's settings.
    func transaction<Result: Sendable>(_ body: (PostgresConnection) async throws -> Result) async throws -> Result {
        try await pool.transaction(begin: PostgresTransaction.beginWrite) { connection in
            _ = try await connection.pipeline([Self.settings])
            return try await body(connection)
        }
    }
}

extension PostgresError {
    /// Whether the error is a lock timeout or a deadlock.
    var isLockFailure: Bool { sqlState == "55P03" || sqlState == "40P01" }
}
