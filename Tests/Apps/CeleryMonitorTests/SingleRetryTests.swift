import CeleryProtocol
import CeleryWorker
import ChardHistory
import ChardMonitorModel
import ChardTestHistory
import OrderedCollections
import Testing

@testable import CeleryMonitor

/// No retry is sent while an earlier message of the task can still run, and none is blocked for good.
struct SingleRetryTests {
    private let start = Format.now - 5000
    private let ann = Identity(name: "ann", role: .operator_, method: .basic)

    private func site(after events: [String], _ more: CeleryMap = [:]) async throws -> OfflineMonitor {
        let site = try await OfflineMonitor()
        let fields = more.merging(["name": "n", "args": "()", "kwargs": "{}", "queue": "q"]) { own, _ in own }
        try await site.hear(events.enumerated().map { Fixture.event($1, "a", at: start + Double($0 * 2), fields) })
        return site
    }

    private func revoke(_ site: OfflineMonitor) async throws {
        try await site.monitor.history.loseSight(of: "celery@one", before: .greatestFiniteMagnitude)
        let task = try #require(try await site.monitor.history.task("a"))
        let done = Timestamp(microsecondsSince1970: Int64(start + 100) * 1_000_000).iso
        let stored = ResultMeta(taskID: "a", status: .revoked, result: nil, dateDone: done)
        #expect(try await TaskReconciler(monitor: site.monitor).settle(task, with: stored))
    }

    private func plan(_ site: OfflineMonitor, ready: Int, unacknowledged: Int = 0) async throws -> RetryPlan {
        var picture = BrokerPicture()
        picture.time = Format.now
        picture.queues = [
            FindingsTests.queue("q") {
                $0.ready = ready
                $0.unacknowledged = unacknowledged
            },
            FindingsTests.queue("other") { $0.ready = 9 },
        ]
        var retries = TaskRetries(site.monitor, snapshot: picture)
        let task = try #require(try await site.monitor.history.task("a"))
        let earlier = try await site.monitor.history.repetitions(of: ["a"])["a"] ?? []
        return await retries.plan(for: task, stored: .withArguments(), earlier: earlier)
    }

    @Test(arguments: ["sent", "sent received", "sent received started", "sent received started retried"])
    func aRevokedTaskWaitsUntilItsMessageIsDiscarded(events: String) async throws {
        let site = try await site(after: events.split(separator: " ").map(String.init))
        try await revoke(site)
        #expect(try await plan(site, ready: 1).refusal == RetryPlan.revoked)
        var retries = TaskRetries(site.monitor)
        await #expect(throws: PageError.self) {
            _ = try await retries.retry("a", as: ann, consent: .init(isLost: true, isStopped: true, isRevoked: true))
        }
        #expect(try await site.monitor.history.repetitions(of: ["a"]).isEmpty)
        try await site.hear([Fixture.event("revoked", "a", at: Format.now + 1)])
        #expect(try await plan(site, ready: 1).refusal == nil)
    }

    @Test func anEmptyQueueProvesThatARevokedMessageIsGone() async throws {
        let site = try await site(after: ["sent"])
        try await revoke(site)
        guard case .copy(_, nil, let unseen) = try await plan(site, ready: 0, unacknowledged: 3) else {
            Issue.record("it cannot be retried")
            return
        }
        #expect(unseen == ["a"])
    }

    @Test func aMessageCanWaitOutsideItsQueue() async throws {
        let delayed = try await site(after: ["sent"], ["eta": .string(Timestamp.fromNow(.seconds(3600)).iso)])
        let retrying = try await site(after: ["received", "started", "retried"])
        let heldByADeadWorker = try await site(after: ["received"])
        for site in [delayed, retrying, heldByADeadWorker] {
            try await revoke(site)
            #expect(try await plan(site, ready: 0, unacknowledged: 1).refusal == RetryPlan.revoked)
        }
    }

    /// A killed monitor leaves an unconfirmed claim, and a purge a confirmed one.
    @Test(arguments: [true, false])
    func aRetryThatNeverArrivedCanBeRepeated(isConfirmed: Bool) async throws {
        let site = try await site(after: ["received", "started", "failed"])
        let claim = Repetition(newID: TaskID.make(), who: "ann", time: start + 50, isConfirmed: isConfirmed, queue: "q")
        #expect(try await site.monitor.history.claim(claim, of: "a", after: []))
        #expect(try await plan(site, ready: 1).refusal == (isConfirmed ? RetryPlan.underWay : RetryPlan.unconfirmed))
        guard case .copy(_, let warning, let unseen) = try await plan(site, ready: 0) else {
            Issue.record("it cannot be retried")
            return
        }
        #expect(warning == .retryVanished && unseen == [claim.newID])
    }

    /// Without a recorded queue, it may be in any.
    @Test(arguments: ["other", nil]) func aRetryIsSoughtWhereItWasSent(queue: String?) async throws {
        let site = try await site(after: ["received", "started", "failed"])
        let retry = Repetition(newID: TaskID.make(), who: "ann", time: start + 50, queue: queue)
        try await site.monitor.history.add([("a", retry)])
        #expect(try await site.monitor.history.repetitions(of: ["a"]) == ["a": [retry]])
        #expect(try await plan(site, ready: 0).refusal == RetryPlan.underWay)
    }

    @Test func turningOnAcksLateDoesNotBringBackALostTask() async throws {
        let site = try await site(after: ["received", "started"])
        try await site.monitor.history.markLost(["a"], with: "celery@one", now: start + 10)
        site.monitor.catalog.record(["n [acks_late=True]"], from: "celery@two")
        #expect(try await plan(site, ready: 0).refusal == nil)
    }

    @Test func anUnconfirmedRetryThatHasRunIsNotSentAgain() async throws {
        let site = try await site(after: ["received", "started", "failed"])
        let claim = Repetition(newID: "b", who: "ann", time: start + 50, isConfirmed: false)
        #expect(try await site.monitor.history.claim(claim, of: "a", after: []))
        #expect(try await site.show(TaskDetailPage.self, ["id": "a"]).text.contains("not confirmed"))
        try await site.hear(Fixture.run("b", "n", at: start + 60))
        var retries = TaskRetries(site.monitor)
        #expect(try await retries.retry("a", as: ann, isFirst: true).text == "n was retried as b.")
        #expect(try await site.monitor.history.repetitions(of: ["a"])["a"]?.map(\.isConfirmed) == [true])
    }
}
