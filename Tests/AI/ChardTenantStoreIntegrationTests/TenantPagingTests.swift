import ChardPostgres
import ChardTenantStore
import ChardTestWaiting
import Foundation
import Testing

@Suite(.enabled(if: TestShards.isThere), .timeLimit(.minutes(2)))
struct TenantPagingTests {
    /// Holds up the insert of the row `{"n": 0}` after it has got its ID.
    private static let gate: PostgresStatement = """
        CREATE FUNCTION gate() RETURNS trigger LANGUAGE plpgsql AS $$
        BEGIN PERFORM pg_advisory_xact_lock_shared(1, 1) WHERE NEW.data = '{"n": 0}'; RETURN NEW; END $$
        """
    private static let waiting = """
        SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'advisory' AND datname = current_database()
        """

    @Test(arguments: [1, 100]) func aPageWaitsForAnEarlierInsertOfItsTenant(size: Int) async throws {
        try await TestShards.with { shards in
            _ = try await shards.sql(
                "a",
                Self.gate,
                "CREATE TRIGGER gate BEFORE INSERT ON agent_data FOR EACH ROW EXECUTE FUNCTION gate()"
            )
            let pool = PostgresPool(shards.layout.servers[0].url, logger: TestShards.logger)
            try await shards.rows { rows in
                _ = try await rows.insert(.numbered(-1..<0), tenant: 7, task: "first")
                let (slow, page) = try await pool.transaction { connection in
                    _ = try await connection.query("SELECT pg_advisory_xact_lock(1, 1)")
                    let slow = Task { try await rows.insert(.numbered(0..<size), tenant: 7, task: "slow") }
                    try await eventually { try await pool.query(Self.waiting)[0].int(0) == 1 }
                    #expect(try await rows.query(tenant: 7, limit: 500).count == 1, "nothing is above the insert yet")
                    for tenant in [7, 8] {
                        _ = try await rows.insert(.numbered(500..<501), tenant: tenant, task: "fast")
                    }
                    #expect(try await rows.query(tenant: 8, limit: 500).count == 1)
                    let page = Task { try await rows.query(tenant: 7, limit: 500) }
                    try await eventually { try await pool.query(Self.waiting)[0].int(0) == 2 }
                    return (slow, page)
                }
                #expect(try await slow.value == size)
                let first = try await page.value
                let rest = try await rows.query(tenant: 7, after: first.last?.id, limit: 500)
                #expect(first.count + rest.count == size + 2)
            }
            await pool.close()
        }
    }

    @Test func anIDThatIsUsedAgainStoresOnlyOtherRows() async throws {
        try await TestShards.with { shards in
            try await shards.rows { rows in
                let agent = UUID()
                func ingest(_ number: Int, id: String, mayHaveRun: Bool = false) async throws -> Int {
                    let new = [NewTenantRow].numbered(number..<number + 1, agent: agent)
                    let record = InsertRecord(of: new, task: id, original: id, mayHaveRun: mayHaveRun)
                    return try await rows.insert(new, tenant: 7, record: record)
                }
                #expect(try await [ingest(1, id: "a"), ingest(2, id: "a"), ingest(1, id: "a")] == [1, 1, 0])
                // As format 6 recorded it.
                _ = try await rows.insert(.numbered(3..<4, agent: agent), tenant: 7, task: "b")
                #expect(try await [ingest(3, id: "b", mayHaveRun: true), ingest(4, id: "b")] == [0, 1])
            }
        }
    }
}
