import CeleryProtocol
import ChardMonitorModel
import ChardTestHistory
import GRDB
import OrderedCollections
import Testing

@testable import ChardHistory

struct HistoryLinesTests {
    private static func line(_ text: String, _ attempt: Int = 0, of id: String = "a", at time: Double = 0) -> CeleryMap
    {
        [
            "type": "log-line", "uuid": .string(id), "timestamp": .double(Fixture.now + time), "level": "INFO",
            "attempt": .int(attempt), "message": .string(text),
        ]
    }

    @Test func linesAreKeptWithTheirTask() async throws {
        let history = try Fixture.history { $0.maxTasks = 1 }
        let lines = [
            Self.line("second", at: 2), Self.line("first", at: 1), Self.line("again", 1, at: 3),
            Self.line("b", of: "b"),
        ]
        try await history.add(lines + Fixture.run("a", "shop.charge", at: Fixture.now), now: Fixture.now)
        #expect(try await history.lines(of: "a").map(\.text) == ["first", "second", "again"])
        #expect(try await history.lines(of: "a").map(\.attempt) == [0, 0, 1])
        // The newer task takes its place.
        try await history.add(Fixture.run("b", "shop.charge", at: Fixture.now), now: Fixture.now)
        while try await history.prune(now: Fixture.now) {}
        #expect(try await history.lines(of: "a").isEmpty)
        #expect(try await history.lines(of: "b").map(\.text) == ["b"])
    }

    @Test func tasksAreFoundByWhatTheyLogged() async throws {
        let history = try Fixture.history()
        for (id, text) in [("a", "card 17 refused"), ("b", "card 18 accepted"), ("c", "refused: no card")] {
            try await history.add(
                [Self.line(text, of: id), Self.line("ends", of: id)] + Fixture.run(id, "charge", at: Fixture.now),
                now: Fixture.now
            )
        }
        func found(_ log: String, _ name: String? = nil) async throws -> Set<String> {
            let page = try await history.tasks(
                TaskFilter(name: name, log: log),
                after: nil,
                limit: 9,
                countsStates: true
            )
            #expect(page.total == page.tasks.count)
            return Set(page.tasks.map(\.id))
        }
        #expect(try await found("REFUSED card") == ["a", "c"])
        #expect(try await found("accep", "charge") == ["b"])
        #expect(try await found("card ends").isEmpty, "they are in different lines")
        #expect(try await found("!?").isEmpty)
        #expect(try await found("ends", "other").isEmpty)
        try await history.database.write { db in try History.deleteLines(of: ["a", "none"], db) }
        #expect(try await found("refused") == ["c"])
    }

    /// Any publisher can send malformed events.
    @Test func whatIsNoLineIsNone() async throws {
        let history = try Fixture.history()
        let wrong: [CeleryMap] = [
            ["type": "log-line"], ["type": "log-line", "uuid": 7, "message": "x"], ["type": "log-line", "uuid": "a"],
            ["type": "log-line", "uuid": "a", "message": ["x"]],
        ]
        try await history.add(wrong, now: Fixture.now)
        #expect(try await history.lines(of: "a").isEmpty)
        try await history.add([Self.line(String(repeating: "é\0", count: 100_000))], now: Fixture.now)
        #expect(try await history.lines(of: "a").map(\.text.utf8.count).allSatisfy { $0 <= 4010 })
    }
}
