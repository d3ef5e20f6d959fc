import CeleryProtocol
import ChardIO
import ChardMonitorModel
import ChardTestHistory
import OrderedCollections
import Testing

@testable import ChardHistory

@Suite struct HistorySearchTests {
    private static func filled() async throws -> History {
        let history = try Fixture.history()
        try await history.add(
            [
                Fixture.event("received", "a", ["name": "shop.mail_send", "args": "('Ünïcode ßtraße', 'order-77')"]),
                Fixture.event("failed", "a", at: Fixture.now + 1, ["exception": "ValueError('no such customer')"]),
                Fixture.event("received", "b", ["name": "shop.index", "kwargs": "{'q': 'naïve 東京 search'}"]),
                Fixture.event("succeeded", "b", at: Fixture.now + 1, ["result": "'found 12'"]),
            ],
            now: Fixture.now + 1
        )
        return history
    }

    @Test(arguments: [
        ("mail", "a"), ("MAIL", "a"), ("cust", "a"), ("order-77", "a"), ("valueerror such", "a"), ("shop", "ab"),
        ("unicode", "a"), ("東京", "b"), ("naive", "b"), ("found 12", "b"), ("12 shop", "b"), ("customer found", ""),
        ("ail", ""), ("'q': 'naïve", "b"),
    ])
    func wordsAndTheirBeginningsAreFound(text: String, ids: String) async throws {
        let found = try await Self.filled().tasks(TaskFilter(text: text), after: nil, limit: 10)
        #expect(found.tasks.map(\.id).sorted().joined() == ids)
        #expect(found.total == ids.count)
    }

    /// Not everything, which could then be sent again.
    @Test(arguments: ["🦊", "...", "-", "\"", "%", "_", "*"])
    func signsAloneFindNothing(text: String) async throws {
        let found = try await Self.filled().tasks(TaskFilter(text: text), after: nil, limit: 10, countsStates: true)
        #expect(found.tasks.isEmpty && found.total == 0 && found.states?.isEmpty == true)
    }

    /// Nothing that somebody types is an error.
    @Test(arguments: [
        "\"", "'", "*", "AND", "OR NOT NEAR(", "a AND", "name:x", "{a b}: c", "^a", "-a", "+", "()", "\\", "\0",
        ";DROP TABLE tasks",
        "\u{1F600}", "e\u{301}", "x\u{200D}y", "ǅ Ⅷ ²", "\u{11F02}\u{1E4D0}a",
        String(repeating: "long ", count: 10_000),
        String(repeating: "x", count: 100_000), "%", "_", "[", "?", "\u{E000}", "a\u{0903}b",
    ])
    func hostileTextIsNoError(text: String) async throws {
        let history = try await Self.filled()
        _ = try await history.tasks(TaskFilter(text: text), after: nil, limit: 10)
        _ = try await history.tasks(
            TaskFilter(name: text + "*", worker: "*" + text, queue: text, tenant: text, id: text, root: text),
            after: nil,
            limit: 10
        )
    }

    @Test func whatChangedIsFoundAsItIsNow() async throws {
        let history = try Fixture.history()
        try await history.add([Fixture.event("received", "a", ["name": "n", "args": "('early',)"])], now: Fixture.now)
        try await history.add(
            [
                Fixture.event("retried", "a", at: Fixture.now + 1, ["exception": "Flaky()"]),
                Fixture.event("received", "a", at: Fixture.now + 2, ["args": "('late',)"]),
            ],
            now: Fixture.now + 2
        )
        #expect(try await history.tasks(TaskFilter(text: "early"), after: nil, limit: 5).tasks.isEmpty)
        #expect(try await history.tasks(TaskFilter(text: "late flaky"), after: nil, limit: 5).tasks.count == 1)
    }

    @Test func oneNameCanBeLeftOut() async throws {
        let history = try Fixture.history()
        for name in ["mail.send", "mail.digest", "shop.pay"] {
            try await history.add(Fixture.run(name, name, at: Fixture.now), now: Fixture.now + 2)
        }
        func found(_ name: String) async throws -> Set<String> {
            Set(try await history.tasks(TaskFilter(name: name), after: nil, limit: 9).tasks.map(\.id))
        }
        #expect(try await found("mail.* -mail.digest") == ["mail.send"])
        #expect(try await found("-mail.*") == ["shop.pay"])
        #expect(try await found("!shop.pay") == ["mail.send", "mail.digest"])
    }

    @Test(arguments: [
        ("celery@a", "celery@a", true), ("celery@a", "*", true), ("celery@a", "celery*", true),
        ("celery@a", "*@a", true),
        ("celery@a", "*l*y*", true), ("celery@a", "*b", false), ("a", "a*a", false), ("aa", "a*a", true),
        ("", "*", true),
        ("x.y", "x?y", false),
    ])
    func starsStandForAnyCharacters(text: String, pattern: String, matches: Bool) {
        #expect(StarPattern.matches(text, pattern) == matches)
    }
}
