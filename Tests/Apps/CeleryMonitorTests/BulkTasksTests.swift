import CeleryProtocol
import ChardDeadLetters
import ChardTestHistory
import OrderedCollections
import Testing

@testable import CeleryMonitor
@testable import ChardHistory
@testable import ChardMonitorModel

struct BulkTasksTests {
    private let ann = Identity(name: "ann", role: .operator_, method: .basic)
    private let many = (0..<BulkTasks.most + 5).map { "id-\($0)" }

    @Test func aSearchReachesEveryMatch() async throws {
        let site = try await OfflineMonitor()
        let now = Format.now
        try await site.hear(
            many.map { Fixture.event("failed", $0, at: now - 59, ["name": "n", "exception": "Timeout()"]) }
        )
        try await site.hear([Fixture.event("sent", "queued", at: now), Fixture.event("started", "running", at: now)])
        func found(_ query: String) async throws -> BulkTasks {
            var tasks = try BulkTasks(
                ActionForm([("scope", "all"), ("confirm", "x"), ("query", query)]),
                confirmedBy: "x"
            )
            try await tasks.find(in: site.monitor) { $1 ? "repeated" : nil }
            return tasks
        }
        #expect(try await found("exception=Timeout&since=1h").ids.sorted() == many.sorted())
        #expect(try await found("state=queued").ids == ["queued"])
        _ = try await site.monitor.history.loseSight(outside: .init(), at: now + 1, gapEnd: now + 1)
        #expect(try await found("state=unknown").ids == ["queued"])
        let queued = try await found("state=queued")
        #expect(queued.ids.isEmpty && queued.skipped.text == " 1 skipped: \(BulkTasks.unknown)")
        try await site.monitor.history.add(
            many.dropFirst(5).map { ($0, Repetition(newID: "new", who: "ann", time: now)) }
        )
        let rest = try await found("state=failed")
        #expect(Set(rest.ids) == Set(many.prefix(5)) && rest.skipped.count == BulkTasks.most)
    }

    @Test func aTaskThatIsRetriedDuringTheActionIsSkipped() async throws {
        let site = try await OfflineMonitor()
        let now = Format.now
        let fields: CeleryMap = ["name": "n", "args": "()", "kwargs": "{}"]
        try await site.hear([Fixture.event("failed", "a", at: now - 9, fields)])
        var action = try TasksRetry(ActionForm([("scope", "all"), ("confirm", "retry"), ("query", "state=failed")]))
        try await action.prepare(site.monitor)
        try await site.monitor.history.add([("a", Repetition(newID: "b", who: "bob", time: now - 5))])
        try await site.hear([Fixture.event("succeeded", "b", at: now, fields)])
        let error = await #expect(throws: PageError.self) { try await action.run(site.monitor, as: ann) }
        #expect(error?.text == "No tasks were retried. 1 skipped: \(RetryPlan.repeated)")
    }

    @Test(.timeLimit(.minutes(1))) func aLargeActionShowsItsProgressAndCanBeCancelled() async throws {
        let site = try await OfflineMonitor()
        let jobs = site.monitor.bulk
        let halfway = AsyncStream.makeStream(of: Bool.self)
        let resumed = AsyncStream.makeStream(of: Bool.self)
        let reply = try await jobs.run("tasks-retry", "Retry", many, by: ann, site.monitor) { advance in
            halfway.continuation.yield(advance(500))
            _ = await resumed.stream.first { $0 }
            halfway.continuation.yield(advance(501))
            return "Stopped."
        }
        var steps = halfway.stream.makeAsyncIterator()
        #expect(await steps.next() == true && reply.contains("Retry 1,005 tasks"))
        #expect(try await site.show(TasksPage.self).text.contains("500 done"))
        await #expect(throws: PageError.self) { try await jobs.run("a", "A", many, by: ann, site.monitor) { _ in "" } }
        jobs.cancel()
        resumed.continuation.yield(true)
        #expect(await steps.next() == false)
    }
}
