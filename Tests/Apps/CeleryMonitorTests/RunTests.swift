import CeleryProtocol
import ChardTestHistory
import OrderedCollections
import Testing

@testable import CeleryMonitor
@testable import ChardHistory
@testable import ChardMonitorModel

/// The timeline that the pages of tasks, workflows and durable processes share.
@Suite struct RunTests {
    private func outline(_ events: [CeleryMap], _ id: String) async throws -> WorkflowOutline {
        let history = try Fixture.history()
        try await history.add(events, now: Fixture.now + 100)
        return try await history.outline(ofWorkflow: id)
    }

    private func events(_ list: [(String, Double)]) -> [CeleryMap] {
        list.map { Fixture.event($0, "t", at: Fixture.now + $1) }
    }

    private func spans(_ list: [(String, Double)]) async throws -> [String] {
        let outline = try await outline(events(list), "t")
        return outline.attempts(of: try #require(outline.tasks.first)).flatMap { $0.spans(now: Fixture.now + 20) }
            .map { "\($0.kind) \(Int($0.from - Fixture.now))-\(Int($0.to - Fixture.now))" }
    }

    @Test func eachAttemptWaitsAndThenRuns() async throws {
        let found = try await spans([
            ("sent", 0), ("received", 1), ("started", 2), ("retried", 3), ("received", 4), ("started", 8),
            ("succeeded", 9),
        ])
        #expect(found == ["waiting 0-2", "retried 2-3", "waiting 3-8", "succeeded 8-9"])
    }

    @Test func unfinishedAttemptsReachThePresent() async throws {
        #expect(try await spans([("sent", 0)]) == ["waiting 0-20"])
        #expect(try await spans([("started", 1)]) == ["running 1-20"])
        #expect(try await spans([("started", 1), ("retried", 2)]) == ["retried 1-2", "waiting 2-20"])
        #expect(try await spans([("started", 1), ("started", 5)]) == ["stopped 1-5", "running 5-20"])
    }

    @Test func twoFinalEventsEndOneAttempt() async throws {
        #expect(try await spans([("started", 1), ("failed", 2), ("rejected", 3)]) == ["failed 1-2"])
        #expect(try await spans([("started", 1), ("rejected", 2), ("failed", 3)]) == ["failed 1-2"])
        #expect(try await spans([("revoked", 1), ("received", 2), ("revoked", 3)]) == ["stopped 1-1"])
    }

    @Test func theLastTickLeavesRoomForTheEnd() {
        #expect(TimeScale([RunSpan(.running, 0, 152)])?.ticks == [60])
    }

    @Test func aLateSenderAddsNoAttempt() async throws {
        #expect(try await spans([("started", 1), ("succeeded", 2), ("sent", 3)]) == ["succeeded 1-2"])
    }

    @Test func aLongWaitLeavesRoomForShortTasks() throws {
        let day = 86_400.0
        let spans = [RunSpan(.succeeded, 0, 1), RunSpan(.waiting, 1, day), RunSpan(.succeeded, day, day + 1)]
        let scale = try #require(TimeScale(spans))
        #expect(scale.folds == [1...day])
        #expect([0, 1, day, day + 1].map { scale.position($0).rounded() } == [0, 35, 65, 100])
    }

    @Test(arguments: [0, 1e-7, 0.003, 7, 100, 5000, 1e6, 1e9])
    func everyLengthHasAFewTicks(_ length: Double) throws {
        let scale = try #require(TimeScale([RunSpan(.running, 10, 10 + length)]))
        #expect(scale.folds.isEmpty && (length < 0.001 ? 0...0 : 1...4).contains(scale.ticks.count))
        #expect((0...100).contains(scale.position(10 + length)))
    }

    private static let large: [RunStep] = {
        var outline = WorkflowOutline()
        for number in 0..<10_000 {
            let isBad = number == 7777
            var task = TaskRecord(id: "t\(number)", name: "resize", state: isBad ? "FAILURE" : "SUCCESS", timestamp: 0)
            task.groupID = "g"
            task.sent = 0
            task.started = Double(number)
            let end = Double(number) + (number == 42 ? 9 : 0.5)
            if isBad { task.failed = end } else { task.succeeded = end }
            outline.tasks.append(task)
        }
        return WorkflowSteps.of(outline, now: 20_000) { RunState(states: [$0.state: 1]) }
    }()

    @Test func tenThousandTasksAreAFewRows() {
        let rows = RunTimeline(Self.large, noun: "Task").rows
        #expect(rows.map(\.rowKey) == ["group-t0", "t0", "t42", "t7777"], "with the failed and the slowest")
        #expect(rows[0].rowDetail == "10,000 tasks, 1 failed" && rows[0].bars.count < 10)
        #expect(rows[0].bars.contains { $0.barKind == "failed" })
        #expect(rows.last?.more == RunLink("Show all 10,000 tasks", "?of=group-t0"))
    }

    @Test func eachOfThemCanBeReached() {
        var view = RunView()
        view.parent = "group-t0"
        view.page = .max
        let last = RunTimeline(Self.large, noun: "Task", view: view)
        #expect(last.rows.last?.rowKey == "t9999" && last.position == "9,951–10,000 of 10,000" && last.nextQuery == nil)
        view.filter = .failed
        #expect(RunTimeline(Self.large, noun: "Task", view: view).rows.map(\.rowKey) == ["t7777"])
        view.parent = nil
        view.filter = .slowest
        view.page = 1
        #expect(RunTimeline(Self.large, noun: "Task", view: view).rows.first?.rowKey == "t42")
    }

    /// Its tasks have all succeeded, but it may wait for an approval.
    @Test func aProcessIsNeverAFinishedChain() async throws {
        let key = "11111111-2222-4333-8444-555555555555"
        let step = "11111111-2222-5333-8444-555555555555"
        let history = try Fixture.history()
        let received = Fixture.event("received", step, ["name": "reserve", "root_id": .string(key)])
        try await history.add([received, Fixture.event("succeeded", step)], now: Fixture.now)
        let row = try #require(try await history.workflowRow(key))
        let summary = WorkflowSummary(row, states: row.states, [:], try await OfflineMonitor().monitor.catalog)
        #expect(row.processIDs == [key] && summary.kind == "process" && summary.state.stateText == "unknown")
    }

    @Test(arguments: [false, true]) func aChordWithAVanishedMemberIsBlockedUnlessItsBodyHasRun(
        hasRun: Bool
    ) async throws {
        let site = try await OfflineMonitor()
        let now = Format.now
        let member: CeleryMap = ["name": "part", "group_id": "g", "chord_id": "body", "chord_task": "sum"]
        try await site.hear([
            Fixture.event("succeeded", "a", at: now, member), Fixture.event("started", "b", at: now, member),
        ])
        #expect(try await site.show(WorkflowsPage.self).text.contains("running"))
        try await site.monitor.history.loseSight(of: "celery@one", before: now + 1)
        #expect(try await site.show(WorkflowsPage.self).text.contains("unknown"), "it may use acks_late")
        site.monitor.catalog.record(["tasks": ["part": [:]]], from: "w")
        if hasRun {
            try await site.hear([Fixture.event("succeeded", "body", at: now, ["name": "sum", "root_id": "a"])])
        }
        #expect(try await site.show(WorkflowsPage.self).text.contains(hasRun ? "unknown" : "blocked"))
        #expect(try await site.show(WorkflowPage.self, ["root": "g"]).text.contains("cannot finish") == !hasRun)
        site.monitor.catalog.record(["tasks": ["part": ["options": ["acks_late": true]]]], from: "w")
        #expect(try await !site.show(WorkflowsPage.self).text.contains("blocked"), "the broker delivers it again")
    }
}
