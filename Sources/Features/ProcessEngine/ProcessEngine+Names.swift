import ChardPostgres

extension ProcessEngine {
    /// What published processes are called, in order; of very many the first.
    package func names(limit: Int = 1000) async throws -> [String] {
        // From one name to the next: whoever publishes each day has thousands of versions of a few.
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
