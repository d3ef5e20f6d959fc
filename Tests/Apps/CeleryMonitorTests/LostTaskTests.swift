import CeleryProtocol
import ChardHistory
import ChardMonitorModel
import ChardTestHistory
import Foundation
import OrderedCollections
import Testing

@testable import CeleryMonitor

/// A task is called lost, and is retried, only if nothing suggests that it runs.
struct LostTaskTests {
    private let start = Date().timeIntervalSince1970 - 5000

    private func changes(_ events: [CeleryMap]) -> [Fleet.Change] {
        let fleet = Fleet { 100 }
        let common: CeleryMap = ["hostname": "w", "timestamp": 100, "freq": 2]
        fleet.hear([common.merging(["type": "worker-online", "pid": 7]) { $1 }], now: 100)
        _ = fleet.changes()
        fleet.hear(events.map { common.merging($0) { $1 } }, now: 100)
        return fleet.changes().map(\.change)
    }

    @Test(arguments: ["task-progress", "task-failed", "worker-note", "worker-heartbeat", "worker-offline"])
    func aTasksEventIsNotARestart(type: String) {
        #expect(changes([["type": .string(type), "pid": 8, "uuid": "a", "active": 0]]).isEmpty)
    }

    @Test func twoProcessesWithOneNameDoNotKeepLosingEachOthersTasks() {
        let beats = [8, 7, 8, 7].map { pid -> CeleryMap in ["type": "worker-heartbeat", "pid": .int(pid), "active": 0] }
        #expect(changes(beats) == [.restarted(100), .back])
    }

    @Test func noReplyIsNotTakenForAnAnswer() {
        func objection(_ check: RetryCheck, connected: Set<String> = [], confirmed: Bool = false) -> String? {
            check.objection(to: "a", doubt: .init(worker: "w", connected: connected, isStopConfirmed: confirmed))
        }
        #expect(objection(RetryCheck(replied: ["w"]), connected: ["w"]) == nil)
        #expect(objection(RetryCheck())?.contains("w did not reply") == true)
        #expect(objection(RetryCheck(), confirmed: true) == nil)
        #expect(objection(RetryCheck(replied: ["w"]), connected: ["w", "x"], confirmed: true) != nil)
        #expect(objection(RetryCheck(problem: "denied"), confirmed: true) != nil)
        let reserved = RetryCheck(holders: ["a": [.init(worker: "x", state: "reserved")]], replied: ["w", "x"])
        #expect(objection(reserved, confirmed: true) != nil && reserved.objection(to: "a", doubt: nil) == nil)
    }

    /// The events after `started`, and a part of the refusal. All tasks lose their worker.
    @Test(
        arguments: [
            ("", nil), ("failed", nil), ("rejected", "requeued"), ("failed rejected", "requeued"),
            ("cancelled", "requeued"), ("rejected failed", "requeued"), ("sent", "replacement"),
            ("failed rejected failed", "requeued"), ("rejected received failed", "requeued"),
            ("rejected failed received", "requeued"), ("rejected failed started", "not finished"),
            ("rejected started failed", nil), ("rejected failed revoked", nil),
        ] as [(String, String?)]
    )
    func aTaskThatTheBrokerHoldsIsNotRetried(events: String, refusal: String?) async throws {
        let site = try await OfflineMonitor()
        let fields: CeleryMap = ["name": "n", "args": "()", "kwargs": "{}", "requeue": true]
        let types = ["received", "started"] + events.split(separator: " ").map(String.init)
        try await site.hear(types.enumerated().map { Fixture.event($1, "a", at: start + Double($0 * 2), fields) })
        try await site.monitor.history.loseSight(of: "celery@one", before: .greatestFiniteMagnitude)
        let task = try #require(try await site.monitor.history.task("a"))
        if case .refused(let reason) = await site.monitor.retryPlan(for: task, stored: .withArguments()) {
            #expect(refusal.map { reason.contains($0) } == true, "\(reason)")
        } else {
            #expect(refusal == nil)
        }
    }

    private func plan(_ site: OfflineMonitor, stored: ResultMeta = .withArguments()) async throws -> RetryPlan {
        await site.monitor.retryPlan(for: try #require(try await site.monitor.history.task("a")), stored: stored)
    }

    private func monitor(after events: [(String, Double)], exception: String = "E()") async throws -> OfflineMonitor {
        let site = try await OfflineMonitor()
        let fields: CeleryMap = [
            "name": "n", "args": "()", "kwargs": "{}", "requeue": true, "exception": .string(exception),
        ]
        try await site.hear(events.map { Fixture.event($0, "a", at: start + $1, fields) })
        return site
    }

    @Test(arguments: [
        ("TimeLimitExceeded(3)", false, true), ("TimeLimitExceeded(3)", true, true), ("ValueError()", true, false),
        ("WorkerLostError('the task was started 5 times and never finished')", false, false),
        ("NotRegistered('n')", false, false), ("ExceptionWithTraceback()", true, true),
    ])
    func aFailureAfterARequeueMayBeFromTheSameRun(exception: String, startsAgain: Bool, isHeld: Bool) async throws {
        var events: [(String, Double)] = [("started", 0), ("rejected", 3), ("failed", 3.2)]
        if startsAgain { events.insert(("started", 3.1), at: 2) }
        let site = try await monitor(after: events, exception: exception)
        #expect(try await plan(site).refusal == (isHeld ? RetryPlan.requeued : nil))
    }

    @Test func aStoredFailureDoesNotEndARequeuedTask() async throws {
        let site = try await monitor(after: [("started", 0), ("rejected", 3)])
        let stored = ResultMeta(taskID: "a", status: .failure, result: nil)
        #expect(try await plan(site, stored: stored).refusal == RetryPlan.requeued)
    }

    @Test func theAdviceForALostMessageIsToWait() {
        var task = TaskRecord(id: "a", state: "STARTED", timestamp: 1010)
        task.received = 1000
        let text = RetryPlan.redelivery(of: task, timeout: 3600, now: 4000)
        #expect(text.contains("ends in 10 min") && text.contains("Wait for it") && !text.contains("revoke it first"))
        #expect(RetryPlan.redelivery(of: task, timeout: 3600, now: 5000).contains("has ended"))
        #expect(!RetryPlan.redelivery(of: task, timeout: nil, now: 4000).contains("visibility_timeout"))
    }

    @Test(arguments: [true, false])
    func theSendersEventHasTheRealName(comesFirst: Bool) async throws {
        let history = try Fixture.history()
        let events = [
            Fixture.event("sent", "a", by: "gen@here", ["name": "real"]),
            Fixture.event("received", "a", ["name": "shadow", "args": "()", "kwargs": "{}"]),
        ]
        try await history.add(comesFirst ? events : events.reversed(), now: Fixture.now)
        let task = try #require(try await history.task("a"))
        let retry = try TaskRepetition(task, stored: .withArguments(), moments: try await history.moments("a"))
        #expect(retry.name == "real" && retry.shadow == "shadow")
    }

    @Test func droppedAttemptsAreNotShownAsLost() async throws {
        let retries = 110
        let history = try Fixture.history()
        for attempt in 0...retries {
            let time = start + Double(attempt * 10)
            let events = [
                Fixture.event("received", "a", at: time, ["retries": .int(attempt)]),
                Fixture.event("started", "a", at: time + 1),
                Fixture.event(attempt < retries ? "retried" : "failed", "a", at: time + 2, ["exception": "E()"]),
            ]
            try await history.add(events, now: time + 3)
        }
        let task = try #require(try await history.task("a"))
        let moments = try await history.moments("a")
        let attempts = TaskAttempt.all(task, moments)
        #expect(!attempts.contains { $0.outcome == .lost })
        #expect(TaskAttempt.omitted(task, moments) + attempts.count == retries + 1)
    }

    @Test func aRetryThatStartsBeforeItIsReportedLosesNoAttempt() async throws {
        let history = try Fixture.history()
        let events = [
            ("received", "a"), ("started", "a"), ("received", "b"), ("started", "b"), ("retried", "a"),
            ("succeeded", "b"),
        ]
        for (second, (type, worker)) in events.enumerated() {
            let fields: CeleryMap = type == "retried" ? ["exception": "E()"] : [:]
            try await history.add([Fixture.event(type, "t", at: start + Double(second), by: worker, fields)])
        }
        let attempts = TaskAttempt.all(try #require(try await history.task("t")), try await history.moments("t"))
        #expect(attempts.map(\.outcome) == [.retried, .succeeded])
        #expect(attempts.map(\.worker) == ["a", "b"])
        let starts = try await history.moments("t").filter { $0.type == "task-started" }
        #expect(starts.map(\.worker) == ["a", "b"])
    }

    @Test func onlyTheNewestProgressIsKept() async throws {
        let site = try await OfflineMonitor()
        try await site.hear([Fixture.event("started", "a", at: start)])
        for done in [1, 3, 2] {
            try await site.hear([
                Fixture.event("progress", "a", at: start + Double(done), ["done": .int(done), "total": 4])
            ])
        }
        #expect(try await site.monitor.history.moments("a").count == 2)
        #expect(try await site.show(TaskDetailPage.self, ["id": "a"]).section("Progress").text.contains("3 of 4"))
    }
}

extension RetryPlan {
    var refusal: String? { if case .refused(let reason) = self { reason } else { nil } }
}
