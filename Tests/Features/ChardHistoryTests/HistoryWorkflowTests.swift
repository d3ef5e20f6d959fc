import CeleryProtocol
import ChardMonitorModel
import ChardTestHistory
import GRDB
import OrderedCollections
import Testing

@testable import ChardHistory

/// Which tasks the history groups into one workflow.
@Suite struct HistoryWorkflowTests {
    /// A chord from a client: each member is its own root, and the body has the root of the last one.
    private static let chord: [CeleryMap] =
        ["a", "b", "c"].map { id in
            Fixture.event(
                "received",
                id,
                [
                    "name": "add", "root_id": .string(id), "group_id": "g", "chord_id": "body", "chord_task": "sum",
                ]
            )
        } + [Fixture.event("received", "body", at: Fixture.now + 1, ["name": "sum", "root_id": "c", "parent_id": "c"])]

    @Test(arguments: ["a", "c", "body", "g"])
    func aChordIsFoundByEachOfItsIds(_ id: String) async throws {
        let history = try Fixture.history()
        try await history.add(Self.chord, now: Fixture.now + 1)
        #expect(try await history.outline(ofWorkflow: id).tasks.map(\.id) == ["a", "b", "c", "body"])
    }

    @Test func aChordIsOneWorkflowWithItsBody() async throws {
        let history = try Fixture.history { $0.maxAge = .seconds(100) }
        try await history.add(Self.chord, now: Fixture.now + 1)
        let rows = try await history.workflows(after: nil, limit: 9).rows
        #expect(rows.map(\.tasks) == [4] && rows.first?.kind == "chord" && rows.first?.bodyName == "sum")
        #expect(try await history.task("a")?.rootID == "a", "what the worker told stays as it was")
        while try await history.prune(now: Fixture.now + 1000) {}
        #expect(try await history.workflows(after: nil, limit: 9).rows.isEmpty)
        #expect(try await history.database.read { try Int.fetchOne($0, sql: "SELECT count(*) FROM workflows") } == 0)
    }

    /// Its body has no events, and is known only from its members.
    @Test func aChordThatFailedIsFoundByItsBody() async throws {
        let history = try Fixture.history()
        let failure = Fixture.event("failed", "b", at: Fixture.now + 1, ["exception": "ValueError('x')"])
        try await history.add(Self.chord.dropLast() + [failure], now: Fixture.now + 1)
        #expect(try await history.outline(ofWorkflow: "body").tasks.map(\.id) == ["a", "b", "c"])
        #expect(try await history.members(ofChord: "body", limit: 9).map(\.id) == ["a", "b", "c"])
        let rows = try await history.workflows(after: nil, limit: 9, onlyFailed: true).rows
        #expect(rows.map(\.root.workflowID) == ["g"])
    }
}
