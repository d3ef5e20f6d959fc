import ChardTestPorts
import ChardTestPrograms
import Testing

@testable import ChardPostgres

@Suite(.disabled(if: PostgresUnderTest.isMissing, PostgresUnderTest.reason), .timeLimit(.minutes(1)))
struct PostgresPoolerTests {
    private func behindPooler(_ body: (PostgresURL) async throws -> Void) async throws {
        var url = try PostgresUnderTest.url
        let port = OwnPort.take()
        let pooler = try await TestPooler(
            port: port,
            host: url.host,
            serverPort: url.port,
            user: url.user ?? "postgres",
            password: url.password
        )
        defer { pooler.stop() }
        url.port = port
        try await body(url)
    }

    @Test func clientsNeverRunEachOthersStatements() async throws {
        try await behindPooler { url in
            try await withThrowingTaskGroup { group in
                for client in 0..<4 {
                    group.addTask {
                        try await PostgresUnderTest.pool(url) { pool async throws in
                            for number in 0..<50 {
                                let sum = try await pool.query("SELECT $1::int + \(client)", [.int(number)])
                                #expect(try sum[0].int(0) == number + client)
                            }
                        }
                    }
                }
                try await group.waitForAll()
            }
        }
    }

    @Test func settingsHoldInEachTransactionAndReachNoOtherClient() async throws {
        try await behindPooler { url in
            try await PostgresUnderTest.pool(url) {
                $0.settings = ["work_mem": "1234kB", "search_path": #""it's", "a\b""#]
            } _: { pool async throws in
                #expect(try await pool.query("SHOW work_mem")[0].text(0) == "1234kB")
                let answers = try await pool.transaction(begin: "BEGIN ISOLATION LEVEL REPEATABLE READ") {
                    try await $0.pipeline(["SHOW search_path", "SHOW transaction_isolation"])
                }
                #expect(try answers.map { try $0[0].text(0) } == [#""it's", "a\b""#, "repeatable read"])
            }
            // There has been only one server connection.
            try await PostgresUnderTest.pool(url) { pool async throws in
                let left = try await pool.query("SELECT name FROM pg_settings WHERE source = 'session'")
                #expect(try Set(left.map { try $0.text(0) }).isSubset(of: ["application_name", "client_encoding"]))
            }
        }
    }

    @Test func aConnectionWithoutItsSettingsIsNotUsed() async throws {
        try await PostgresUnderTest.pool {
            $0.settings = ["role": "no_such_role"]
        } _: { pool async throws in
            let error = try await postgresError { _ = try await pool.query("SELECT 1") }
            #expect(error.message.contains("no_such_role"))
        }
    }

    @Test func aNameMeansTheSameStatementOnEveryConnection() throws {
        func names(_ statements: [String]) throws -> [String] {
            var cache = PostgresStatementCache()
            return try (statements + statements).compactMap { sql in
                guard case .prepare(let name) = cache.way(for: try PostgresEncodedStatement(sql, []).key) else {
                    return nil
                }
                return name
            }
        }
        let forward = try names(["SELECT 1", "SELECT 2"])
        #expect(Set(forward).count == 2)
        #expect(try names(["SELECT 2", "SELECT 1"]) == forward.reversed())
    }
}
