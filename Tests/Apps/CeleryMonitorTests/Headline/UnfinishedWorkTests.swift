import CeleryProtocol
import ChardAdmin
import OrderedCollections
import Testing

@testable import CeleryMonitor
@testable import ChardHistory
@testable import ChardMonitorModel

/// Tasks that never succeed, although no ordinary `task-failed` event says so.
struct UnfinishedWorkTests {
    private static let green = "No problems"
    private let fleet: PlayedFleet

    init() throws { fleet = try PlayedFleet(["w": .init(isCelery: true)]) }

    private func totals(_ name: String) async throws -> TaskNameTotals {
        try await fleet.monitor.history.totals(ofName: name, from: fleet.monitor.now - 600)
    }

    private func requeue(_ id: String, of name: String) {
        fleet.send("received", of: id, on: "w", ["name": .string(name)])
        fleet.send("started", of: id, on: "w")
        fleet.send("rejected", of: id, on: "w", ["requeue": true])
    }

    private func expire(_ name: String?) {
        fleet.send("revoked", of: name.map { fleet.receive($0, on: "w") }, on: "w", ["expired": true])
    }

    @Test func anUnregisteredTaskIsNamedByItsException() async throws {
        let titles = try await fleet.play(seconds: 20) { _ in
            fleet.run("mail.send", on: "w")
            fleet.send("failed", on: "w", ["exception": "NotRegistered('shop.gone')"])
            fleet.send("failed", on: "w", ["exception": "NotRegistered('shop.other')", "traceback": "Traceback"])
        }
        #expect(titles.last == "Task shop.gone keeps failing with NotRegistered")
        #expect(try await totals("shop.gone").attempts.failed == 4)
        #expect(try await totals("shop.other").runs == 0, "a running task raised that")
    }

    @Test func aFailureThatOnlyTheResultBackendHasCounts() async throws {
        let titles = try await fleet.play(seconds: 30) { _ in fleet.ignore("shop.manual", on: "w", storing: .failure) }
        #expect(titles.last == "Task shop.manual keeps failing with ValueError")
        #expect(try await totals("shop.manual").attempts.failed == 4, "the last two wait for their events")
    }

    @Test func aPoisonMessageIsNamedAmongSuccessesUntilItIsRevoked() async throws {
        let titles = try await fleet.play(seconds: 50) { _ in
            fleet.run("shop.crash", on: "w")
            requeue("poison", of: "shop.crash")
        }
        #expect(titles.first == Self.green && titles.last == "Task shop.crash keeps being requeued")
        #expect(fleet.verdict.verdictLink == "/tasks/poison")
        let totals = try await totals("shop.crash")
        #expect(totals.runs == 20 && totals.unfinishedText == "10 requeued or rejected")
        #expect(try await fleet.play(seconds: 5) { _ in fleet.send("revoked", of: "poison", on: "w") } == [Self.green])
    }

    @Test func aNameWhoseMessagesAreAllRequeuedIsNamed() async throws {
        let titles = try await fleet.play(seconds: 50) { step in
            for number in 1...3 { requeue("\(step)-\(number)", of: "shop.reject") }
        }
        #expect(titles.last == "Task shop.reject keeps being requeued")
        #expect(try await fleet.play(seconds: 5) { _ in fleet.run("shop.reject", on: "w") } == [Self.green])
    }

    @Test func aNameWhoseMessagesAllExpireIsNamed() async throws {
        let titles = try await fleet.play(seconds: 50) { _ in
            fleet.run("mail.send", on: "w")
            expire("shop.charge")
        }
        #expect(titles.first == Self.green && titles.last == "Task shop.charge expires before it starts")
        #expect(try await totals("shop.charge").unfinishedText == "10 expired or revoked")
        #expect(try await fleet.play(seconds: 5) { _ in fleet.run("shop.charge", on: "w") } == [Self.green])
    }

    @Test(arguments: [true, false]) func expiriesWithoutANameNameTheWorker(startsOthers: Bool) async throws {
        let title = "Tasks expire before they start on w"
        let titles = try await fleet.play(seconds: 50) { _ in
            expire(nil)
            if startsOthers { fleet.run("mail.send", on: "w") }
        }
        #expect(titles.last == (startsOthers ? Self.green : title))
        #expect(fleet.verdict.troubles.map(\.text) == [title + "."])
    }

    @Test func ordinaryRequeuesExpiriesAndIgnoredRunsStayGreen() async throws {
        let titles = try await fleet.play(seconds: 130) { step in
            // A periodic task whose runs expire while the worker is busy.
            if step % 12 == 0 { fleet.run("cache.refresh", on: "w") } else { expire("cache.refresh") }
            // A backlog that expires at once, and a shutdown.
            for number in 0..<(step == 3 ? 25 : 0) {
                expire("feed.poll")
                requeue("long-\(number)", of: "video.encode")
            }
            fleet.send("revoked", of: fleet.receive("mail.remind", on: "w"), on: "w", ["expired": false])
            // Its good runs end with `Ignore` or `replace`.
            for _ in 1...4 { fleet.ignore("shop.route", on: "w") }
            requeue("once-\(step)", of: "shop.route")
            if step % 5 == 0 { fleet.ignore("shop.route", on: "w", storing: .failure) }
        }
        #expect(Set(titles) == [Self.green])
    }

    // MARK: Unknown is not zero

    @Test func theQueuesOfACeleryWorkerHaveUnknownCounts() async throws {
        fleet.workers["chard"] = .init()
        var id = ""
        try await fleet.play(seconds: 5) { _ in
            for worker in ["w", "chard"] { fleet.run("mail.send", on: worker) }
            fleet.fail("shop.charge", on: "w", "KeyError()")
            id = fleet.start("crm.sync", on: "w")
        }
        let history = fleet.monitor.history
        let now = fleet.monitor.now
        let consumed = ["w": ["celery", "ce"], "solo": ["b"]]
        let activity = try await history.activity(PhaseRules(now: now), now: now)
        let states = QueueStates(held: .init(), activity: activity, consumed: consumed, silent: ["solo"])
        let queues = ["celery", "ce", "b", "idle"].map { QueuePicture(name: $0, type: "classic") }
        // Running, retrying, failed and succeeded.
        let rows = queues.map { states.cells(of: $0).suffix(4).map(\.countText).joined(separator: " ") }
        #expect(rows == ["– 0 – 1+", "– 0 – –", "– 0 0 0", "0 0 0 0"])
        #expect(states.figures(of: queues).suffix(4).map(\.figureValue) == ["1+", "0", "1", "2"])
        #expect(states.note(for: queues)?.contains("task_send_sent_event") == true)
        #expect(states.note(for: [queues[3]]) == nil)
        let task = try #require(try await history.task(id))
        let fact = TaskQueue(task, route: "celery", consumed: consumed)?.fact
        #expect(fact?.factText == "one of ce, celery" && fact?.factPath == nil)
    }

    @Test func aSilentWorkerRunsAnUnknownNumberOfTasks() async throws {
        fleet.monitor.fleet.listen()
        try await fleet.play(seconds: 5)
        fleet.workers = ["other": .init()]
        try await fleet.play(seconds: 40)
        let worker = try #require(fleet.monitor.fleet.worker("w"))
        let line = WorkerLine(worker, nil, now: fleet.monitor.now)
        #expect(line.state == "lost" && line.activeText == "–" && fleet.monitor.silentWorkers == ["w"])
    }
}
