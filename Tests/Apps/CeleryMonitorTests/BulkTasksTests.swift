import CeleryProtocol
import ChardDeadLetters
import ChardTestHistory
import OrderedCollections
import Testing

@testable import CeleryMonitor
@testable import ChardHistory
@testable import ChardMonitorModel

struct BulkTasksTests {
    /// More failures than one request can retry. The next request takes the rest.
    @Test func allThatMatchAreSentAgainInTurn() async throws {
        let history = try Fixture.history()
        let now = Format.now
        let events = (0..<BulkTasks.most + 5).flatMap { number in
            [
                Fixture.event("received", "id-\(number)", at: now - 60, ["name": "n", "args": "()"]),
                Fixture.event("failed", "id-\(number)", at: now - 59, ["exception": "Timeout()"]),
            ]
        }
        try await history.add(events, now: now)
        let form = ActionForm([("scope", "all"), ("confirm", "retry"), ("query", "exception=Timeout&since=1h")])
        func found(leavesRepeated: Bool = false) async throws -> BulkTasks {
            var tasks = try BulkTasks(form, confirmedBy: "retry")
            try await tasks.find(in: history, PhaseRules(now: now)) { $1 && leavesRepeated ? "repeated" : nil }
            return tasks
        }
        let first = try await found(leavesRepeated: true)
        #expect(first.ids.count == BulkTasks.most && first.skipped.count == 0)
        try await history.add(first.ids.map { ($0, Repetition(newID: "new", who: "ann", time: now)) })
        let rest = try await found(leavesRepeated: true)
        #expect(Set(rest.ids).count == 5 && Set(rest.ids).isDisjoint(with: first.ids))
        #expect(rest.skipped.count == BulkTasks.most)
        #expect(try await found().ids.count == BulkTasks.most)
    }
}
