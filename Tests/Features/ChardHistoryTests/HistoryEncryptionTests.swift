import CeleryProtocol
import ChardCrypto
import ChardMonitorModel
import ChardTestHistory
import Foundation
import GRDB
import Logging
import OrderedCollections
import Testing

@testable import ChardHistory

struct HistoryEncryptionTests {
    private static func failure(_ id: String, _ word: String) -> [CeleryMap] {
        [
            Fixture.event("received", id, ["name": "charge", "args": .string("('\(word)',)"), "kwargs": "{}"]),
            ["type": "log-line", "uuid": .string(id), "timestamp": .double(Fixture.now), "message": .string(word)],
            Fixture.event("failed", id, at: Fixture.now + 1, ["exception": .string("ValueError('\(word)')")]),
        ]
    }

    @Test func oldAndEncryptedRowsAreReadAndDeletedAlike() async throws {
        try await Fixture.withFolder { folder in
            var file = EncryptionKeyFile()
            file.add(.random())
            try file.write(to: "\(folder)/keys")
            let settings = Fixture.settings("\(folder)/history") { $0.maxTasks = 1 }
            let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
            let earlier = try History(settings, logger: logger)
            try await earlier.add(Self.failure("old", "visible"), now: Fixture.now)
            earlier.resign()

            let history = try History(settings, logger: logger, keys: KeyRing.load("\(folder)/keys"))
            try await history.add(Self.failure("new", "hushhush"), now: Fixture.now)
            #expect(try await history.task("old")?.args == "('visible',)")
            #expect(try await history.task("new")?.exception == "ValueError('hushhush')")
            #expect(try await history.lines(of: "new").map(\.text) == ["hushhush"])
            let groups = try await history.failures(from: 0)
            #expect(groups.map(\.exception) == ["ValueError"] && groups.map(\.count) == [2])
            #expect(groups.first?.exampleText == "ValueError('hushhush')")
            let entry = AuditEntry(
                time: Fixture.now,
                who: "ann",
                address: "",
                action: "worker-rate-limit",
                subject: "w",
                details: "hushhush",
                outcome: "hushhush",
                isError: false
            )
            try await history.add(entry)
            #expect(try await history.audit(before: nil, limit: 1) == [entry])
            let marks = try await history.annotations(from: 0, to: Fixture.now + 1)
            #expect(marks.map(\.text) == ["ann: rate limit hushhush"])
            let stored = ["history", "history-wal"].compactMap {
                FileManager.default.contents(atPath: "\(folder)/\($0)")
            }
            #expect(stored.contains { $0.range(of: Data("visible".utf8)) != nil })
            #expect(!stored.contains { $0.range(of: Data("hushhush".utf8)) != nil })

            try await history.add(Fixture.run("last", "other", at: Fixture.now + 9), now: Fixture.now + 20)
            while try await history.prune(now: Fixture.now + 20) {}
            let indexed = try await history.database.read { db in
                try Int.fetchAll(db, sql: "SELECT rowid FROM words WHERE words MATCH 'visible OR ValueError OR charge'")
                    + Int.fetchAll(db, sql: "SELECT rowid FROM line_words WHERE line_words MATCH 'visible OR chard'")
            }
            #expect(indexed.isEmpty)
        }
    }
}
