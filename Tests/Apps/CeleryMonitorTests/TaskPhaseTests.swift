import CeleryProtocol
import CeleryWorker
import ChardAdmin
import ChardTestHistory
import GRDB
import OrderedCollections
import Testing

@testable import CeleryMonitor
@testable import ChardAlerts
@testable import ChardClient
@testable import ChardHistory
@testable import ChardMonitorModel

/// States as the pages name them, and the counts of held tasks.
@Suite struct TaskPhaseTests {
    private static let now = Fixture.now
    private static let later = CeleryValue.string(Timestamp(microsecondsSince1970: Int64(now + 600) * 1_000_000).iso)

    private static func line(_ task: String?, _ key: String, holdingQueue: Int) -> FlowControl.Line {
        FlowControl.Line(queue: "q", holdingQueue: "chard.waiting.q.\(holdingQueue)", task: task, key: key, running: 1)
    }

    private static func held(_ more: [Pause] = []) async -> HeldCounts {
        let pause = Pause(task: "mail.*")
        let depths = [
            "q": 7, "chard.waiting.q.0": 5, "chard.waiting.q.1": 3, "chard.waiting.q.2": 2, "chard.turn.q": 1,
        ]
        let lines = [
            line("report", "customer=1", holdingQueue: 1), line("report", "api_key=a,b", holdingQueue: 1),
            line(nil, pause.id, holdingQueue: 0),
            line(nil, "ended", holdingQueue: 2),
        ]
        return await HeldCounts(pauses: [pause] + more, lines: lines) { depths[$0] ?? 0 }.following(.init(), at: now)
    }

    /// One task for each phase, which is its ID, and a second one that is retrying.
    private static func history() async throws -> History {
        let history = try Fixture.history()
        func received(_ id: String, _ name: String = "n", by: String = "w", _ more: CeleryMap = [:]) -> CeleryMap {
            Fixture.event("received", id, by: by, more.merging(["name": .string(name), "queue": "q"]) { $1 })
        }
        var events = [
            received("scheduled", "mail.send", ["eta": later]), received("queued"), received("paused", "mail.send"),
            received("waiting", "report"), received("retrying-later", "n", ["eta": later, "retries": 1]),
            received("unknown", by: "gone"), Fixture.event("started", "unknown", by: "gone"),
            received("lost", by: "gone"), Fixture.event("started", "lost", by: "gone"),
        ]
        let ends = [
            "running": "started", "retrying": "retried", "failed": "failed", "succeeded": "succeeded",
            "revoked": "revoked",
        ]
        for (id, type) in ends { events += [received(id), Fixture.event(type, id, at: now + 1, by: "w")] }
        try await history.add(events, now: now)
        try await history.markLost(["lost"], with: "gone", now: now)
        try await history.loseSight(of: "gone", before: now + 5, now: now)
        return history
    }

    @Test(arguments: TaskPhase.allCases.filter { $0 != .other }, [nil, "q"])
    func listsAndCountsAgree(phase: TaskPhase, queue: String?) async throws {
        let rules = PhaseRules(await Self.held(), now: Self.now)
        let found = try await Self.history().tasks(TaskFilter(queue: queue), in: phase, rules, after: nil, limit: 9)
        let wanted = phase == .retrying ? ["retrying", "retrying-later"] : [phase.rawValue]
        #expect(found.page.tasks.map(\.id).sorted() == wanted)
        #expect(found.page.tasks.allSatisfy { rules.phase(of: $0) == phase })
        #expect(found.page.total == wanted.count && found.counts?[phase] == wanted.count)
    }

    @Test func countsFollowTheSearch() async throws {
        let rules = PhaseRules(await Self.held(), now: Self.now)
        let found = try await Self.history().tasks(TaskFilter(name: "mail.*"), in: nil, rules, after: nil, limit: 9)
        #expect(found.counts?.filter { $0.value != 0 } == [.scheduled: 1, .paused: 1])
    }

    @Test func aQueueHasEveryPhase() async throws {
        let held = await Self.held()
        let activity = try await Self.history().activity(PhaseRules(held, now: Self.now), now: Self.now + 2)
        var queue = QueuePicture(name: "q", type: "classic")
        queue.ready = 7
        let states = QueueStates(held: held, activity: activity)
        #expect(QueueStates.phases.map { states.count($0, in: queue) } == [1, 10, 5, 3, 1, 2, 1, 1])
        queue.isPaused = true
        let paused = QueueStates(held: await Self.held([Pause(queue: "q")]), activity: activity)
        #expect(paused.count(.paused, in: queue) == 12 && paused.count(.queued, in: queue) == 3)
    }

    @Test(arguments: [
        ("()", "{'customer': 42}", true), ("()", "{'customer': '42'}", true), ("(42,)", "{}", true),
        ("(42,)", "{'customer': 7}", false), ("()", "{'customer': 421}", false), ("()", "{'other': 42}", false),
        ("()", "{'customer': 42, 'text': 'cut...', ...}", true),
    ])
    func pausesByArgument(args: String, kwargs: String, isPaused: Bool) async {
        var task = TaskRecord(id: "x", name: "n", state: "RECEIVED", timestamp: 1)
        task.args = args
        task.kwargs = kwargs
        let rules = PhaseRules(await Self.held([Pause(arguments: ["customer": "42"])]), now: Self.now)
        #expect(rules.phase(of: task) == (isPaused ? .paused : .queued))
    }

    @Test(arguments: [
        ("FAILED", ["failed"]), ("failure", ["failed"]), ("nonsense", []), ("failed,REVOKED", ["failed", "revoked"]),
        ("STARTED", ["lost", "running", "unknown"]), ("lost", ["lost"]), ("unknown", ["unknown"]),
    ])
    func stateInTheAddress(state: String, ids: [String]) async throws {
        let search = TaskSearch(query: "state=\(state)")
        let rules = PhaseRules(now: Self.now)
        let filter = try search.filter(now: Self.now)
        let found = try await Self.history().tasks(filter, in: search.phase, rules, after: nil, limit: 99)
        #expect(found.page.tasks.map(\.id).sorted() == ids)
    }

    @Test func everyQueryIsIndexedAndBounded() async throws {
        let rules = PhaseRules(await Self.held([Pause(arguments: ["a": "b"])]), now: Self.now)
        try await Self.history().database.read { db in
            var queries: [TaskSelect.SQL] = [
                (OpenTasks.sql("RECEIVED", rules), ["RECEIVED", 1]), (OpenTasks.sql("STARTED", rules), ["STARTED", 1]),
                (History.activitySQL, ["SUCCESS", 0, 1]),
            ]
            let open = try OpenTasks(rules, db)
            for phase in [TaskPhase.queued, .paused, .retrying, .running] {
                for order in [TaskFilter.Order.received, .timestamp, .runtime] {
                    let filter = try open.narrow(TaskFilter(order: order), to: phase, db)
                    queries.append(try TaskSelect(filter, db, few: 1).numbers(after: nil, limit: 5))
                }
            }
            for (sql, arguments) in queries {
                let plan = try Row.fetchAll(
                    db,
                    sql: "EXPLAIN QUERY PLAN \(sql)",
                    arguments: StatementArguments(arguments)
                )
                let steps = plan.map { $0["detail"] as String }
                #expect(!steps.contains { $0.hasPrefix("SCAN tasks") || $0.hasPrefix("SCAN x") }, "\(sql): \(steps)")
            }
            let cut = try OpenTasks(rules, db, most: 1)
            #expect(cut.isPartial && cut.entries.count <= 2)
        }
    }

    @Test func heldTasksRaiseAlerts() async throws {
        var inputs = AlertInputs(now: Self.now + 400)
        inputs.broker.time = Self.now
        inputs.broker.queues = [QueuePicture(name: "q", type: "classic")]
        inputs.held = await Self.held()
        let paused = try #require(OldestMessageRule.readings(inputs, OldestMessageRule.defaults)?.first)
        #expect(paused.level == .bad && paused.text.contains("5 paused tasks") && paused.advice.hasPrefix("resume"))
        let settings = AlertRuleSettings(threshold: 2, hold: 0, severity: .warning)
        #expect(ParkedTasksRule.readings(inputs, settings)?.map(\.level) == [.bad])
        inputs.held.problem = "Redis is down"
        #expect(ParkedTasksRule.readings(inputs, settings) == nil)
    }

    @Test func checkCountsHeldTasks() async {
        let queue = SettingsCheck.Finding(.problem, "queue q", "7 waiting and no consumer")
        let some = SettingsCheck.adding(await Self.held(), to: [queue])
        #expect(some[0].text.hasPrefix("5 paused, 3 waiting for a slot") && some[1].text.contains("chard resume"))
        let whole = SettingsCheck.adding(await Self.held([Pause(queue: "q")]), to: [queue])
        #expect(whole[0].level == .note && whole[0].text.hasPrefix("the queue is paused: 12 paused"))
    }

    @Test func keysAndPausesAreRedacted() async {
        let held = await Self.held([Pause(arguments: ["account.token": "a b"])])
            .redacted(Redaction(Redaction.usualSecrets))
        #expect(held.lines.map { $0.key.replacing(/[0-9a-f]{8}$/, with: "HASH") } == ["api_key=***HASH", "customer=1"])
        #expect(held.pauses[1].pause.subject.wholeMatch(of: /with account.token=\*\*\*[0-9a-f]{8}/) != nil)
    }
}
