import ChardPostgres
import ChardTestWaiting
import Foundation
import Testing

@testable import ProcessEngine

/// Processes from a program's own code, in a real database. None of their steps needs a worker.
@Suite(
    .enabled(
        if: Database.server != nil,
        "CHARD_TEST_POSTGRES_1 is not set; `make test-all` starts a PostgreSQL and sets it"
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
            let output = Task { try await run.output(as: [String: Double].self, timeout: .seconds(20)) }
            try await run.signal("paid", 100)
            #expect(try await output.value == ["wanted": 99.5, "paid": 100])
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
            #expect("\(refusal.map { "\($0)" } ?? "")".contains("different content"))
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

    @Test func ownIDsSignalsAndDecisions() async throws {
        let sale = try DurableProcess("sale", "1.0.0") { process in
            _ = process.input("amount", Double.self)
            let paid = process.wait("paid", signal: "paid")
            process.approval("approve", role: "boss").after(paid)
            process.output = paid.result
        }
        try await Database.with { processes in
            try await processes.publish(sale)
            #expect(try await processes.start(sale, ["amount": 1], id: "Order-7").id == "Order-7")
            #expect(try await processes.start(sale, ["amount": 1], id: "Order-7").status() == "running")
            let conflict = await #expect(throws: ProcessConflict.self) {
                try await processes.start(sale, ["amount": 2], id: "Order-7")
            }
            #expect(conflict?.difference == "input")
            await #expect(throws: (any Error).self) { try await processes.start(sale, ["amount": 1], id: "") }

            let signal = ProcessSignalRequest("paid", .double(.infinity))
            try await processes.start(sale, ["amount": 2], id: "Order-7", signal: signal)
            try await processes.run("Order-7").approve("approve", by: "ann")
            #expect(try await processes.run("Order-7").output() == .double(.infinity))

            let other = try await processes.start(sale, ["amount": 2], id: "order-7", signal: signal)
            try await other.reject("approve", by: "ann")
            let failure = await #expect(throws: ProcessFailure.self) { try await other.output() }
            #expect(failure?.errorType == "Rejected")
        }
    }

    @Test func publishingIsAllOrNothing() async throws {
        func file(_ name: String, _ wait: String) -> (yaml: String, file: String) {
            ("process: \(name)\nversion: 1.0.0\nsteps: {a: {wait: \(wait)}}", name)
        }
        try await Database.withURL { celery, url in
            let engine = ProcessEngine(celery, try PostgresURL(url))
            #expect(try await engine.check().contains("no tables yet"))
            _ = try await engine.publish([file("b", "1s")], by: "ann")
            await #expect(throws: ProcessRefusal.self) {
                try await engine.publish([file("a", "1s"), file("b", "2s")], by: "ann")
            }
            #expect(try await engine.check().contains("1 published"))
            // The first language leaves a template in a task's name literal. The second rejects it.
            let old = "process: old\nversion: 1.0.0\nsteps: {a: {task: '{{x}}'}}"
            await #expect(throws: (any Error).self) { try await engine.publish(old, file: "old", by: "ann") }
            let insert = "INSERT INTO chard.process_definitions (name, version, source) VALUES ('old', '1.0.0', $1)"
            _ = try await engine.pool.query(insert, [.text(old)])
            #expect(try await !engine.publish(old, file: "old", by: "ann").isNew)
            await engine.close()
        }
    }

    /// Each engine caches the state, and must notice what the other has done, even to a process with a reused ID.
    @Test func enginesShareAProcess() async throws {
        let steps = "{a: {wait: {signal: go}, repeat: {until: '{{result}} == 200', max: 200}}}"
        try await Database.withURL { celery, url in
            let engines = try (0..<2).map { _ in ProcessEngine(celery, try PostgresURL(url)) }
            _ = try await engines[0].publish("process: p\nversion: 1.0.0\nsteps: \(steps)", file: "p", by: "ann")
            try await engines[0].start(ProcessStart("p"), id: "one")
            for round in 1...200 {
                let status = try await engines[round / 3 % 2].perform(.signal("go", .int(round)), on: "one")
                try #require(status == .running || round == 200)
            }
            // A round begins a millisecond after the last one, and no worker is here to fire that timer.
            try await eventually { try await engines[0].perform(.fireTimers, on: "one") == .completed }
            let snapshot = try await engines[0].pool.query("SELECT snapshot FROM chard.processes")[0].int(0)
            #expect(snapshot > 100)
            #expect(try await engines[0].clear(HistoryFilter(olderThan: .zero)) == 1)
            try await engines[0].start(ProcessStart("p"), id: "one")
            #expect(try await engines[1].perform(.signal("go", 1), on: "one") == .running)
            #expect(try await engines[0].process("one")?.changes.count == 2)
            for engine in engines { await engine.close() }
        }
    }

    @Test(arguments: [ProcessLoader.lockingSelect, ProcessLoader.selectEvents, ProcessChanges.update])
    func aBatchHasOnePlanThatLooksUpKeys(sql: String) async throws {
        try await Database.withURL { celery, url in
            let engine = ProcessEngine(celery, try PostgresURL(url))
            let text = "process: p\nversion: 1.0.0\nsteps: {a: {wait: {signal: go}}}"
            _ = try await engine.publish(text, file: "p", by: "ann")
            for _ in 0..<20 { try await engine.start(ProcessStart("p")) }
            let (replanned, plan) = try await engine.pool.withConnection { connection in
                // Scanning so small a table is cheaper than the lookups.
                _ = try await connection.query("ANALYZE")
                _ = try await connection.query("PREPARE batch AS \(sql)")
                let prepared = "FROM pg_prepared_statements WHERE name = 'batch'"
                let types = try await connection.query("SELECT unnest(parameter_types)::text \(prepared)")
                let arguments = try types.map { try $0.text(0).hasSuffix("[]") ? "'{NULL}'" : "0" }
                let call = "EXECUTE batch (\(arguments.joined(separator: ", ")))"
                for _ in 0..<20 { _ = try await connection.query(call) }
                let replanned = try await connection.query("SELECT custom_plans \(prepared)")[0].int(0)
                return (replanned, try await connection.query("EXPLAIN \(call)").map { try $0.text(0) })
            }
            await engine.close()
            #expect(replanned == 5, "PostgreSQL plans the first five calls anyway")
            #expect(plan.contains { $0.contains("_pkey") } && plan.contains { $0.contains("Index Cond") }, "\(plan)")
        }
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
        try await withURL { celery, url in
            let processes = try ProcessClient(celery, database: url)
            do {
                try await body(processes)
                await processes.close()
            } catch {
                await processes.close()
                throw error
            }
        }
    }

    static func withURL(_ body: (Celery, String) async throws -> Void) async throws {
        let server = try #require(server)
        let celery = try Celery()
        let pool = PostgresPool(try PostgresURL(server), options: PostgresPoolOptions(size: 1), logger: celery.logger)
        let name = "client_\(UUID().uuidString.prefix(8).lowercased())"
        _ = try await pool.query("CREATE DATABASE \(name)")
        let url = server.prefix { $0 != "?" }.split(separator: "/", omittingEmptySubsequences: false).dropLast()
        try await body(celery, (url + [Substring(name)]).joined(separator: "/"))
        _ = try await pool.query("DROP DATABASE \(name) WITH (FORCE)")
        await pool.close()
        celery.close()
    }
}
