import CeleryProtocol
import ChardCrypto
import ChardTestHistory
import Foundation
import GRDB
import Logging
import OrderedCollections
import Testing

@testable import ChardHistory
@testable import ChardMonitorModel

struct HistoryTaskNamesTests {
    /// What is kept depends on its age, so these tests use the present.
    private let now = Date().timeIntervalSince1970
    private var hourAgo: Double { TimeRange.hour.start(now: now) }

    private func attempt(
        _ id: String,
        _ outcome: String,
        age: Double = 10,
        by worker: String = "w",
        _ fields: CeleryMap = [:]
    ) -> [CeleryMap] {
        [
            Fixture.event("received", id, at: now - age, by: worker, ["name": "n"]),
            Fixture.event("started", id, at: now - age + 1, by: worker),
            Fixture.event(outcome, id, at: now - age + 2, by: worker, fields),
        ]
    }

    @Test func usageIsSummedOncePerRunAndUnknownStaysUnknown() async throws {
        let history = try Fixture.history()
        try await history.add(attempt("plain", "succeeded"), now: now)
        var usage = try await history.totals(ofName: "n", from: hourAgo).bucket.usage
        #expect(
            usage.cpuTime == nil && usage.memoryGrowth == nil && usage.memoryPeak == nil && usage.outOfMemory == nil
        )

        let grown: CeleryMap = ["cpu_time": 0.5, "memory_growth": 500, "memory_peak": 2000, "child": 9]
        let killed: CeleryMap = ["memory": 9000, "out_of_memory": true]
        try await history.add(attempt("a", "retried", age: 20, grown), now: now)
        #expect(try await history.task("a")?.usage == RunUsage(grown))
        try await history.add(attempt("a", "succeeded", ["cpu_time": 1.5, "memory_growth": -100]), now: now)
        try await history.add(attempt("b", "failed", killed), now: now)
        try await history.add([Fixture.event("rejected", "b", at: now - 7, killed)], now: now)
        usage = try await history.totals(ofName: "n", from: hourAgo).bucket.usage
        #expect(usage.cpuTimePerRun == 1 && usage.memoryGrowth == 400)
        #expect(usage.memoryPeak == 9000 && usage.outOfMemory == 1)
        #expect(try await history.task("a")?.usage?.memoryGrowth == -100)
        #expect(try await history.task("plain")?.usage == nil)
    }

    @Test(arguments: TimeRange.allCases)
    func eachRangeCountsItsRunsOnce(range: TimeRange) async throws {
        let history = try Fixture.history()
        let ages = [10.0, 400, 2000, 5000, 15_000, 50_000, 400_000]
        for age in ages {
            try await history.add(attempt("\(age)", "failed", age: age, ["exception": "E()"]), now: now - age + 3)
        }
        while try await history.prune(now: now) {}
        let from = range.start(now: now)
        let count = ages.count { $0 < range.length }
        #expect(try await history.taskNameTotals(of: range, now: now).map(\.bucket.failed) == [count])
        #expect(try await history.attemptsByWorker(ofName: "n", from: from).map(\.attempts.failed) == [count])
        #expect(try await history.failures(ofName: "n", from: from).map(\.count) == [count])
    }

    @Test func workersAndCausesAreBoundedAndExpire() async throws {
        let history = try Fixture.history()
        let events = (0..<130).flatMap {
            attempt("\($0)", "retried", by: "w\($0)", ["exception": .string("Error\($0)()")])
        }
        try await history.add(events, now: now) { $0 == "w7" ? "new" : "old" }
        let workers = try await history.attemptsByWorker(ofName: "n", from: now - 60)
        #expect(workers.count { $0.worker != nil } == OutcomeBatch.maxWorkers)
        #expect(workers.reduce(0) { $0 + $1.attempts.retried } == 130)
        #expect(workers.filter { $0.version == "new" }.map(\.attempts.retried) == [1])
        let causes = try await history.failures(ofName: "n", from: now - 60)
        #expect(causes.count == OutcomeBatch.maxCauses + 1 && causes.reduce(0) { $0 + $1.retried } == 130)

        while try await history.prune(now: now + 9 * 86_400) {}
        let rows = try await history.database.read {
            try Int.fetchOne($0, sql: "SELECT (SELECT count(*) FROM outcomes) + (SELECT count(*) FROM causes)")
        }
        #expect(rows == 0)
    }

    @Test func retriedAttemptsAreCountedApartAndTheirTextIsEncrypted() async throws {
        try await Fixture.withFolder { folder in
            var file = EncryptionKeyFile()
            file.add(.random())
            try file.write(to: "\(folder)/keys")
            let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
            let keys = try KeyRing.load("\(folder)/keys")
            let history = try History(Fixture.settings("\(folder)/history"), logger: logger, keys: keys)
            let events = [
                attempt("a", "retried", age: 30, ["exception": "Timeout('hushhush')"]),
                attempt("a", "retried", age: 20, ["exception": "Timeout('hushhush again')"]),
                attempt("b", "retried", ["exception": "hushhush"]),
            ]
            try await history.add(Array(events.joined()), now: now)
            var groups = try await history.failures(from: hourAgo)
            #expect(groups.map(\.exception) == ["Timeout", ""] && groups.map(\.retried) == [2, 1])
            #expect(groups.map(\.count) == [0, 0] && groups.first?.exampleText == "Timeout('hushhush again')")

            try await history.add(attempt("a", "failed", ["exception": "Timeout('last')"]), now: now)
            groups = try await history.failures(from: hourAgo)
            #expect(groups.map(\.count) == [1, 0] && groups.first?.exampleText == "Timeout('last')")
            let stored = ["history", "history-wal"].compactMap {
                FileManager.default.contents(atPath: "\(folder)/\($0)")
            }
            #expect(!stored.contains { $0.range(of: Data("hushhush".utf8)) != nil })
        }
    }

    @Test(arguments: [true, false])
    func aRetryThatIsReportedLateDoesNotHideTheFinalFailure(arrivesFirst: Bool) async throws {
        let history = try Fixture.history()
        let wrapped: CeleryMap = ["exception": "Retry(Retry(...), Timeout(), 0)"]
        try await history.add([Fixture.event("received", "a", at: now - 12, by: "other", ["name": "n"])], now: now)
        let retried = [Fixture.event("retried", "a", at: now - 7, by: "other", wrapped)]
        var last = attempt("a", "failed", ["exception": "Timeout()"])
        last[0]["retries"] = 1
        try await history.add(arrivesFirst ? retried + last : last + retried, now: now)
        let groups = try await history.failures(from: hourAgo)
        #expect(groups.map(\.exception) == ["Timeout"] && groups.map(\.count) == [1] && groups.map(\.retried) == [1])

        // It runs again under the same ID, for example from a dead letter.
        try await history.add(attempt("a", "retried", age: 5), now: now)
        #expect(try await history.task("a")?.state == "RETRY")
    }

    @Test func theFailuresOfAnOlderFileAreCounted() async throws {
        try await Fixture.withFolder { folder in
            let old = try DatabasePool(path: "\(folder)/history")
            try HistorySchema.migrator.migrate(old, upTo: "topics of alerts")
            try await old.write { [now] db in
                try db.execute(
                    sql: """
                        INSERT INTO tasks (id, state, timestamp, name, worker, arrived, started, runtime, orphaned,
                          retries, clock) VALUES ('a', 'FAILURE', \(now), 'n', 'w', 0, -1, -1, 0, 0, 0);
                        INSERT INTO texts (number, exception) VALUES (1, 'Timeout(3)');
                        INSERT INTO moments VALUES (1, 1, 'task-retried', \(now - 9), 'w', 'Timeout(1)'),
                          (1, 2, 'task-retried', \(now - 5), 'w', 'Timeout(2)');
                        """
                )
            }
            try old.close()
            let groups = try await Fixture.history("\(folder)/history").failures(ofName: "n", from: hourAgo)
            #expect(groups.map(\.count) == [1] && groups.map(\.retried) == [2])
            #expect(groups.map(\.exampleText) == ["Timeout(3)"])
        }
    }
}
