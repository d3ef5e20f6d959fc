import ChardPostgres
import ChardTestWaiting
import Foundation
import Testing

@testable import ChardTenantStore

@Suite(.enabled(if: TestShards.isThere), .timeLimit(.minutes(2)))
struct AppendedRowTests {
    /// Holds up the insert of the row `{"n": 0}` after it has got its ID.
    private static let gate: PostgresStatement = """
        CREATE FUNCTION gate() RETURNS trigger LANGUAGE plpgsql AS $$
        BEGIN PERFORM pg_advisory_xact_lock_shared(1, 1) WHERE NEW.data = '{"n": 0}'; RETURN NEW; END $$
        """
    private static let trigger: PostgresStatement =
        "CREATE TRIGGER gate BEFORE INSERT ON agent_data FOR EACH ROW EXECUTE FUNCTION gate()"
    private static let waiting = """
        SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'advisory' AND datname = current_database()
        """

    @Test(arguments: [1, 100]) func aPageWaitsForAnEarlierInsertOfItsTenant(size: Int) async throws {
        try await TestShards.with { shards in
            _ = try await shards.sql("a", Self.gate, Self.trigger)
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

    @Test func withReplicasATenantsInsertsCommitInTheOrderOfTheirIDs() async throws {
        try await TestShards.with { shards in
            _ = try await shards.sql("a", Self.gate, Self.trigger)
            var server = shards.layout.servers[0]
            server.replicas = [server.url]
            let rows = TenantRows(try TenantLayout(servers: [server]), pool: "test", logger: TestShards.logger)
            let pool = PostgresPool(server.url, logger: TestShards.logger)
            let inserts = try await pool.transaction { connection in
                _ = try await connection.query("SELECT pg_advisory_xact_lock(1, 1)")
                var inserts: [Task<Int, any Error>] = []
                for number in 0..<2 {
                    let new = [NewTenantRow].numbered(number..<number + 1)
                    inserts.append(Task { try await rows.insert(new, tenant: 7, task: "\(number)") })
                    try await eventually { try await pool.query(Self.waiting)[0].int(0) == number + 1 }
                }
                #expect(try await rows.query(tenant: 7, limit: 500).isEmpty)
                return inserts
            }
            for insert in inserts { #expect(try await insert.value == 1) }
            await rows.close()
            await pool.close()
        }
    }

    @Test func appendedRowsWorkBeforeTheShardIsMigrated() async throws {
        try await TestShards.with(isSetUp: false) { shards in
            let pool = PostgresPool(shards.layout.servers[0].url, logger: TestShards.logger)
            try await pool.withConnection { connection in
                try await connection.script("CREATE SCHEMA chard")
                for step in Migration.all.prefix(5) { try await connection.script(step.sql) }
                try await connection.script("INSERT INTO chard.tenant_ranges VALUES (1, 9999, 'owned', 'a')")
            }
            await pool.close()
            try await shards.rows { rows in
                #expect(try await rows.insert(.numbered(0..<3), tenant: 7, task: "t/1") == 3)
                let ids = try await rows.query(tenant: 7, limit: 1).map(\.id)
                #expect(try await rows.delete(tenant: 7, ids: ids, ownInserts: "t/") == 1)
                #expect(try await rows.deleteAll(of: 7) == 2)
                let error = await #expect(throws: TenantError.self) { try await rows.run(.get("k"), tenant: 7) }
                #expect(error?.description.contains("run: chard shards migrate") == true)
            }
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
