import ChardPostgres

extension ProcessEngine {
    /// The sorted names of published processes, up to a limit.
    package func names(limit: Int = 1000) async throws -> [String] {
        // The query skips from one name to the next, because each name may have thousands of versions.
        let rows = try await readers.query(
            """
            WITH RECURSIVE names (name) AS (
              (SELECT name FROM chard.process_definitions ORDER BY name LIMIT 1) UNION ALL
              SELECT (SELECT d.name FROM chard.process_definitions d WHERE d.name > n.name ORDER BY d.name LIMIT 1)
              FROM names n WHERE n.name IS NOT NULL
            ) SELECT name FROM names WHERE name IS NOT NULL LIMIT $1
            """,
            [.int(limit)]
        )
        return try rows.map { try $0.text(0) }
    }
}
