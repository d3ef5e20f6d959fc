import CeleryProtocol
import ChardTestHistory
import OrderedCollections
import Testing

@testable import ChardHistory
@testable import ChardMonitorModel

struct HistoryFailuresTests {
    private static let ids = [
        "0a1b2c3d-0000-4000-8000-000000000001", "0a1b2c3d-0000-4000-8000-000000000002", "ffff-3", "x4",
    ]

    /// Two exception types of one task, one of another, and a task that succeeds.
    private static func filled() async throws -> History {
        let history = try Fixture.history()
        let failures = [
            ("shop.charge", "CardDeclined('4711')"), ("shop.charge", "CardDeclined('0815')"),
            ("shop.charge", "ValueError('CardDeclined')"), ("mail.send", "Timeout"),
        ]
        for (place, (name, exception)) in failures.enumerated() {
            let time = Fixture.now + Double(place)
            try await history.add(
                [
                    Fixture.event("received", ids[place], at: time, ["name": .string(name), "args": "()"]),
                    Fixture.event("failed", ids[place], at: time, ["exception": .string(exception)]),
                ],
                now: time
            )
        }
        try await history.add(Fixture.run("good", "shop.charge", at: Fixture.now), now: Fixture.now + 2)
        return history
    }

    @Test func failuresAreGroupedByTheirException() async throws {
        let groups = try await Self.filled().failures(from: Fixture.now)
        #expect(groups.map(\.exception) == ["CardDeclined", "Timeout", "ValueError"])
        #expect(groups.map(\.count) == [2, 1, 1])
        #expect(groups[0].exampleID == Self.ids[1] && groups[0].exampleText == "CardDeclined('0815')")
        #expect(groups[0].first == Fixture.now && groups[0].last == Fixture.now + 1)
        #expect(try await Self.filled().failures(from: Fixture.now + 3).map(\.name) == ["mail.send"])
    }

    @Test(arguments: [
        (TaskFilter(exception: "CardDeclined"), 2), (TaskFilter(name: "shop.charge", exception: "ValueError"), 1),
        (TaskFilter(exception: "Timeout"), 1), (TaskFilter(exception: "Card"), 0),
        (TaskFilter(name: "shop.* -shop.charge"), 0), (TaskFilter(name: "-shop.*"), 1),
        (TaskFilter(name: "!mail.send"), 4),
        (TaskFilter(name: "mail.send, shop.* -x"), 5),
        // A whole ID or a prefix, among the search words.
        (TaskFilter(text: ids[0]), 1), (TaskFilter(text: "0a1b2c3d"), 2), (TaskFilter(text: "ffff-3"), 1),
        (TaskFilter(text: "x4"), 0),
    ])
    func aGroupIsASearch(_ filter: TaskFilter, _ count: Int) async throws {
        let page = try await Self.filled().tasks(filter, after: nil, limit: 10, countsStates: true)
        #expect(page.tasks.count == count)
    }

    @Test func workflowsWithFailuresAreFound() async throws {
        let history = try Fixture.history()
        for (number, end) in ["succeeded", "failed", "succeeded", "failed"].enumerated() {
            let root = "root-\(number)"
            let time = Fixture.now + Double(number)
            try await history.add(
                Fixture.run(root, "n", at: time) + [
                    Fixture.event("received", "child-\(number)", at: time, ["name": "n", "root_id": .string(root)]),
                    Fixture.event(end, "child-\(number)", at: time + 2),
                ],
                now: time + 3
            )
        }
        #expect(try await history.workflows(after: nil, limit: 9).rows.count == 4)
        let first = try await history.workflows(after: nil, limit: 1, onlyFailed: true)
        #expect(first.rows.map(\.root.id) == ["root-3"] && first.next != nil)
        let rest = try await history.workflows(after: first.next, limit: 9, onlyFailed: true)
        #expect(rest.rows.map(\.root.id) == ["root-1"] && rest.next == nil)
    }

    @Test func whoSentATaskAgainIsKept() async throws {
        let history = try await Self.filled()
        let repetition = Repetition(newID: "new", who: "ann", time: Fixture.now + 60)
        try await history.add([(Self.ids[0], repetition), ("nobody", repetition)])
        #expect(try await history.repetitions(of: Self.ids + ["nobody"]) == [Self.ids[0]: [repetition]])
        #expect(try await history.moments(Self.ids[0]).map(\.type).last == "sent-again")
    }
}
