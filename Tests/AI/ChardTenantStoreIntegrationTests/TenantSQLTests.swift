import ChardAITesting
import Foundation
import Testing

@Suite(.enabled(if: TestShards.isThere), .timeLimit(.minutes(2)))
struct TenantSQLTests {
    private static let schema = """
        CREATE TYPE mood AS ENUM ('calm', 'glad');
        CREATE TABLE plans (name text PRIMARY KEY);
        INSERT INTO plans VALUES ('free');
        CREATE TABLE notes (
            tenant_id bigint, id int GENERATED ALWAYS AS IDENTITY, title text, plan text REFERENCES plans,
            PRIMARY KEY (id, tenant_id), CONSTRAINT one_title UNIQUE (tenant_id, title) DEFERRABLE INITIALLY DEFERRED
        );
        CREATE VIEW titles AS SELECT title FROM notes;
        """

    enum Mood: String, Codable { case calm, glad }

    struct Values: Codable, Equatable {
        var bigNumber = Int.min
        var ratio = 0.1 + 0.2
        var price = Decimal(string: "12345678901234567890.12")
        var isPaid = true
        var ownerID = UUID()
        var createdAt = Date(timeIntervalSince1970: 1_800_000_000.25)
        var blob = Data([0, 255, 92])
        var title = "'); DELETE FROM notes; -- \\ $1 é"
        var tags: [String?] = ["a,b", "\"{}\\", "NULL", "", nil]
        var counts = [1, -2]
        var mood = Mood.glad
        var moods = [Mood.calm]
        var settings = ["a": [1]]
        var list = ["x"]
        var missing: Int?
    }

    private func with(_ body: (TestStores) async throws -> Void) async throws {
        let folder = try MigrationFolder(Self.schema)
        defer { withExtendedLifetime(folder) {} }
        try await TestStores.withPostgres(TestShards.urls[0], migrations: folder.path) { try await body($0) }
    }

    @Test func valuesAreBoundAndComeBackExactly() async throws {
        try await with { stores in
            let sent = Values()
            let rest: Tenant.SQL = "\(json: sent.list)::jsonb AS list, \(sent.missing)::int AS missing"
            let rows = try await stores.tenant(7).transaction { transaction in
                _ = try await transaction.query("SELECT set_config('timezone', 'Asia/Kolkata', true)", as: String.self)
                return try await transaction.query(
                    """
                    -- A comment.
                    SELECT \(sent.bigNumber)::bigint AS big_number, \(sent.ratio)::float8 AS ratio,
                        \(sent.price)::numeric AS price, \(sent.isPaid)::bool AS is_paid,
                        \(sent.ownerID)::uuid AS owner_id, \(sent.createdAt)::timestamptz AS created_at,
                        \(sent.blob) AS blob, \(sent.title) AS title, \(sent.tags)::text[] AS tags,
                        \(sent.counts)::int[] AS counts, \(sent.mood)::mood AS mood, \(sent.moods)::mood[] AS moods,
                        \(sent.settings)::jsonb AS settings, \(rest)
                    """,
                    as: Values.self
                )
            }
            #expect(rows == [sent])
        }
    }

    @Test func oneColumnIsAValueOrAProperty() async throws {
        struct Count: Codable, Equatable { var count: Int }
        try await with { stores in
            try await stores.tenant(7).transaction { transaction async throws in
                #expect(try await transaction.query("VALUES (1), (NULL)", as: Int?.self) == [1, nil])
                #expect(try await transaction.query("SELECT sum(2::bigint)", as: Int.self) == [2])
                #expect(try await transaction.query("SELECT count(*)", as: Count.self) == [Count(count: 1)])
                #expect(
                    try await transaction.query(#"SELECT '{"count": 3}'::json"#, as: Count.self) == [Count(count: 3)]
                )
                #expect(try await transaction.query("SELECT '{}'::int[]", as: [Int].self) == [[]])
                #expect(
                    try await transaction.query("SELECT date '1970-01-02'", as: Date.self)[0].timeIntervalSince1970
                        == 86_400
                )
                for sql: Tenant.SQL in ["SELECT 1.5", "SELECT NULL::int", "SELECT 1, 2", "SELECT 'a'"] {
                    await #expect(throws: ExceptionRecord.self) { try await transaction.query(sql, as: Int.self) }
                }
            }
        }
    }

    @Test func anOptionalPropertyTakesItsJSONColumn() async throws {
        struct Order: Codable, Equatable { var shipTo: [String: String]? }
        try await with { stores in
            let address = ["city": "Oslo"]
            let none = [String: String]?.none
            let sql: Tenant.SQL = "SELECT * FROM (VALUES (\(json: address)::jsonb), (\(json: none))) v (ship_to)"
            let tenant = stores.tenant(7)
            #expect(
                try await tenant.transaction { try await $0.query(sql, as: Order.self) }.map(\.shipTo) == [
                    address, nil,
                ]
            )
            let values = try await tenant.transaction { try await $0.query(sql, as: [String: String]?.self) }
            #expect(values == [address, nil])
        }
    }

    @Test func aTenantSeesAndChangesOnlyItsOwnRows() async throws {
        try await with { stores in
            for id in [7, 8] {
                try await stores.tenant(id).transaction("add") {
                    try await $0.execute("INSERT INTO notes (title, plan) VALUES (\("of \(id)"), 'free')")
                }
            }
            let tenant = stores.tenant(7)
            #expect(try await tenant.transaction("edit") { try await $0.execute("UPDATE notes SET plan = NULL") } == 1)
            #expect(try await tenant.transaction { try await $0.query("TABLE titles", as: String.self) } == ["of 7"])
            let denied: [Tenant.SQL] = [
                "INSERT INTO notes (tenant_id) VALUES (8)", "UPDATE notes SET tenant_id = 8", "DELETE FROM plans",
            ]
            for sql in denied {
                let error = await #expect(throws: Tenant.SQLError.self) {
                    try await tenant.transaction("denied") { try await $0.execute(sql) }
                }
                #expect(error?.sqlState == "42501")
            }
        }
    }

    @Test func aFailedStatementOrCommitStoresNothing() async throws {
        try await with { stores in
            let tenant = stores.tenant(7)
            let atCommit = await #expect(throws: Tenant.SQLError.self) {
                try await tenant.transaction("add", key: "k") {
                    try await $0.execute("INSERT INTO notes (title) VALUES ('same'), ('same')")
                }
            }
            #expect(atCommit?.constraint == "one_title" && atCommit?.exceptionRecord.type == "ValueError")
            await #expect(throws: Tenant.SQLError.self) {
                try await tenant.transaction("add", key: "k") { transaction -> Void in
                    try await transaction.execute("INSERT INTO notes (title) VALUES ('lost')")
                    _ = try? await transaction.execute("SELECT 1 / 0")
                }
            }
            try await tenant.transaction("add", key: "k") {
                try await $0.execute("INSERT INTO notes (title) VALUES ('a')")
            }
            #expect(try await tenant.transaction { try await $0.query("TABLE titles", as: String.self) } == ["a"])
        }
    }

    @Test func mistakesFailAtOnceWithAReason() async throws {
        let mistakes: [(Tenant.SQL, String)] = [
            ("/* a /* b */ SELECT */ commit", "must start with"), ("SET search_path = x", "must start with"),
            ("", "must start with"), ("SELECT 1; COMMIT", "multiple commands"), ("SELECT '\(1)'", "inside quotes"),
            ("SELECT \("a\0")", "U+0000"), ("TABLE nothing", "chard shards migrate"),
            ("DELETE FROM notes", "without a name cannot write"),
        ]
        try await with { stores in
            for (sql, reason) in mistakes {
                let error = await #expect(throws: (any Error).self) {
                    try await stores.tenant(7).transaction { try await $0.execute(sql) }
                }
                #expect("\(String(describing: error))".contains(reason))
            }
        }
    }
}
