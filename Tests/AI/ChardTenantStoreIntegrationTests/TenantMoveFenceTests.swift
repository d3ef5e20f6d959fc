import ChardPostgres
import ChardSharding
import ChardTenantStore
import ChardTestWaiting
import Testing

@Suite(.enabled(if: TestShards.isThere, "CHARD_TEST_POSTGRES_1 and _2 are not set; `make test-all` sets them"))
struct TenantMoveFenceTests {
    /// Advisory lock 1 stops the mover at the fence, and lock 2 stops the write after its fifth row.
    @Test func aWriteThatStraddlesTheFenceMovesWhole() async throws {
        try await TestShards.with { shards in
            _ = try await shards.rows { try await $0.insert(.numbered(0..<1), tenant: 5, task: "first") }
            _ = try await shards.sql(
                "a",
                """
                CREATE FUNCTION public.stop() RETURNS trigger LANGUAGE plpgsql
                AS $$ BEGIN PERFORM pg_advisory_xact_lock_shared(1); RETURN NEW; END $$
                """,
                """
                CREATE TRIGGER stop BEFORE UPDATE ON chard.tenant_ranges
                FOR EACH ROW WHEN (NEW.state = 'fenced') EXECUTE FUNCTION public.stop()
                """
            )
            let locks = PostgresPool(try #require(shards.layout.server(named: "a")).url, logger: TestShards.logger)
            let move = try TenantMove(TenantRange(1, 10), to: "b", layout: shards.layout, logger: TestShards.logger)
            try await locks.withConnection { connection in
                _ = try await connection.query("SELECT pg_advisory_lock(1), pg_advisory_lock(2)")
                let mover = Task { try await move.run() }
                try await waitUntil(Self.isBlocked(on: 1), on: connection)
                let writer = Task { _ = try await shards.sql("a", Self.setTenant, Self.insert, role: "chard_tenant") }
                try await waitUntil(Self.isBlocked(on: 2), on: connection)
                _ = try await connection.query("SELECT pg_advisory_unlock(1)")
                try await waitUntil(Self.moverWaitsBehindTheFence, on: connection)
                _ = try await connection.query("SELECT pg_advisory_unlock(2)")
                try await writer.value
                _ = try await mover.value
            }
            await move.close()
            await locks.close()
            #expect(try await shards.count(5, on: "b") == 11)
        }
    }

    private static let setTenant: PostgresStatement = "SELECT set_config('chard.tenant_id', '5', true)"
    private static let insert: PostgresStatement = """
        INSERT INTO public.agent_data (agent_id, data) SELECT gen_random_uuid(), to_jsonb(n) FROM generate_series(1, 10) n
        WHERE CASE WHEN n = 6 THEN pg_advisory_xact_lock_shared(2) IS NOT NULL ELSE true END
        """
    private static let moverWaitsBehindTheFence = """
        SELECT FROM pg_stat_activity a, chard.tenant_ranges r
        WHERE a.datname = current_database() AND a.application_name = 'chard move' AND a.query LIKE '%FROM pg_locks%'
            AND r.state = 'fenced' AND a.query_start > r.fenced_until - interval '15 s'
        """

    private static func isBlocked(on lock: Int) -> String {
        """
        SELECT FROM pg_locks JOIN pg_database d ON d.oid = database
        WHERE d.datname = current_database() AND locktype = 'advisory' AND objid = \(lock) AND NOT granted
        """
    }

    private func waitUntil(_ sql: String, on connection: PostgresConnection) async throws {
        try await eventually("a row of \(sql)", within: .seconds(60)) { try await !connection.query(sql).isEmpty }
    }
}
