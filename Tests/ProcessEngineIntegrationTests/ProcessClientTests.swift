import ChardPostgres
import Foundation
import Testing

@testable import ProcessEngine

/// Processes from a program's own code, in a real database. None of their steps needs a worker.
@Suite(
    .enabled(
        if: Database.server != nil,
        "CHARD_TEST_POSTGRES_1 is not set; `make test` starts a PostgreSQL and sets it"
    )
)
struct ProcessClientTests {
    private static func payment(_ version: String = "1.0.0", limit: Duration = .seconds(60)) throws -> DurableProcess {
        try DurableProcess("payment", version) { process in
            let amount = process.input("amount", Double.self)
            let paid = process.wait("paid", signal: "paid", within: limit).when(amount > 0)
            process.output = ["wanted": "\(amount)", "paid": "\(paid.result)"]
        }
    }

    @Test func oneIsPublishedStartedToldAndAwaited() async throws {
        try await Database.with { processes in
            let payment = try Self.payment()
            #expect(try await processes.publish(payment))
            #expect(try await !processes.publish(payment), "it is there already")
            let run = try await processes.start(payment, ["amount": 99.5])
            #expect(try await run.status() == "running")
            async let output = run.output(as: [String: Double].self, timeout: .seconds(20))
            try await run.signal("paid", 100)
            #expect(try await output == ["wanted": 99.5, "paid": 100])
            #expect(try await processes.run(run.id.uppercased()).status() == "completed")
            let free = try await processes.start("payment", version: "^1", ["amount": 0])
            #expect(try await free.output() == ["paid": nil, "wanted": 0], "in the order of the keys")
        }
    }

    @Test func whatGoesWrongIsSaidInALine() async throws {
        try await Database.with { processes in
            let payment = try Self.payment()
            await #expect(throws: (any Error).self) { try await processes.start(payment) }
            try await processes.publish(payment)
            let other = try Self.payment(limit: .seconds(5))
            let refusal = await #expect(throws: (any Error).self) { try await processes.publish(other) }
            #expect("\(refusal.map { "\($0)" } ?? "")".contains("says something else"))
            let input = await #expect(throws: (any Error).self) { try await processes.start(payment, ["amount": "x"]) }
            #expect("\(input.map { "\($0)" } ?? "")".contains("must be of type number, not str"))

            let run = try await processes.start(payment, ["amount": 1])
            let late = await #expect(throws: ProcessFailure.self) { try await run.output(timeout: .milliseconds(50)) }
            #expect(late?.status == "running")
            try await run.cancel(by: "ann", reason: "enough")
            let failure = await #expect(throws: ProcessFailure.self) { try await run.output() }
            #expect(failure?.status == "cancelled" && failure?.reason?.contains("enough") == true)
            await #expect(throws: (any Error).self) { try await processes.run("nobody").status() }
        }
        #expect(throws: (any Error).self) { try ProcessClient(try Celery(), database: "http://x") }
    }

    @Test func noStatementIsCompiledFirst() async throws {
        let celery = try Celery()
        let engine = ProcessEngine(celery, try PostgresURL(try #require(Database.server)))
        let plan = try await engine.pool.query("EXPLAIN SELECT description FROM pg_description").map { try $0.text(0) }
        await engine.close()
        celery.close()
        #expect(plan.contains { $0.contains("Seq Scan") } && !plan.contains { $0.contains("JIT") }, "\(plan)")
    }
}

/// A database of its own for each test.
private enum Database {
    static let server = ProcessInfo.processInfo.environment["CHARD_TEST_POSTGRES_1"]

    static func with(_ body: (ProcessClient) async throws -> Void) async throws {
        let server = try #require(server)
        let celery = try Celery()
        let pool = PostgresPool(try PostgresURL(server), options: PostgresPoolOptions(size: 1), logger: celery.logger)
        let name = "client_\(UUID().uuidString.prefix(8).lowercased())"
        _ = try await pool.query("CREATE DATABASE \(name)")
        let url = server.prefix { $0 != "?" }.split(separator: "/", omittingEmptySubsequences: false).dropLast()
        let processes = try ProcessClient(celery, database: (url + [Substring(name)]).joined(separator: "/"))
        do {
            try await body(processes)
            await processes.close()
        } catch {
            await processes.close()
            throw error
        }
        _ = try await pool.query("DROP DATABASE \(name) WITH (FORCE)")
        await pool.close()
        celery.close()
    }
}
