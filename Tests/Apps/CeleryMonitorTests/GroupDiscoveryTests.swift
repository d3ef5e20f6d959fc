import CeleryProtocol
import ChardMonitorModel
import ChardTestHistory
import GRDB
import OrderedCollections
import Testing

@testable import CeleryMonitor
@testable import ChardHistory

/// Groups and chords on Python workers, whose events name neither.
@Suite struct GroupDiscoveryTests {
    private static let members = ["a", "b", "c", "d", "e"]

    private func task(_ id: String, root: String? = nil, parent: String? = nil) -> [CeleryMap] {
        let fields: CeleryMap = [
            "name": .string(id), "root_id": .string(root ?? id), "parent_id": parent.map(CeleryValue.string) ?? .null,
        ]
        return [Fixture.event("received", id, fields), Fixture.event("succeeded", id, at: Fixture.now + 1)]
    }

    /// Searches as the Workflows page does, and returns what that page then lists.
    private func shapes(
        _ history: History,
        _ discovery: GroupDiscovery = GroupDiscovery(),
        grouped: [String] = members,
        children: [CeleryValue] = []
    ) async throws -> [String] {
        let ids = try await history.workflows(after: nil, limit: 9).rows.map(\.id)
        _ = try await discovery.search(from: history.possibleMembers(inWorkflows: ids), in: history) { id in
            var meta = ResultMeta(taskID: id, status: .success)
            meta.groupID = grouped.contains(id) ? "g" : nil
            meta.children = children
            return meta
        }
        return try await history.workflows(after: nil, limit: 9).rows.map { "\($0.shape), \($0.tasks) tasks" }
    }

    /// Some versions of Celery store the header's group with the body too.
    @Test(arguments: [members, members + ["sum"]])
    func aChordOfFiveIsNotAChainOfTwo(_ grouped: [String]) async throws {
        let history = try Fixture.history { $0.maxAge = .seconds(100) }
        let events = Self.members.flatMap { task($0) + task("other-\($0)") } + task("sum", root: "c", parent: "c")
        try await history.add(events, now: Fixture.now + 1)
        #expect(try await shapes(history, grouped: grouped) == ["chord of 5, 6 tasks"])
        #expect(try await history.outline(ofWorkflow: "a").tasks.map(\.id) == Self.members + ["sum"])
        while try await history.prune(now: Fixture.now + 1000) {}
        #expect(try await history.database.read { try Int.fetchOne($0, sql: "SELECT count(*) FROM workflows") } == 0)
    }

    @Test func aTaskThatAMemberSentIsNotABody() async throws {
        let history = try Fixture.history()
        let events = Self.members.flatMap { task($0) } + task("mail", root: "c", parent: "c")
        try await history.add(events, now: Fixture.now + 1)
        #expect(try await shapes(history, children: [[["mail", .null], .null]]) == ["group of 5, 6 tasks"])
    }

    @Test func aGroupBecomesAChordWhenItsBodyArrives() async throws {
        let history = try Fixture.history()
        let discovery = GroupDiscovery(restFactor: 0)
        let events = task("first") + Self.members.flatMap { task($0, root: "first", parent: "first") }
        try await history.add(events, now: Fixture.now + 1)
        #expect(try await shapes(history, discovery) == ["group of 5, 6 tasks"])
        try await history.add(task("sum", root: "first", parent: "b"), now: Fixture.now + 1)
        #expect(try await shapes(history, discovery) == ["chord of 5, 7 tasks"])
    }

    @Test func aChainStaysAChain() async throws {
        let history = try Fixture.history()
        try await history.add(task("a") + task("b", root: "a", parent: "a"), now: Fixture.now + 1)
        #expect(try await shapes(history, grouped: []) == ["chain of 2, 2 tasks"])
    }
}
