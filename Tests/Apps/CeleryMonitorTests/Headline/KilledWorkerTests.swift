import CeleryProtocol
import CeleryWorker
import ChardTestClock
import OrderedCollections
import Testing

@testable import CeleryMonitor
@testable import ChardAlerts
@testable import ChardHistory
@testable import ChardMonitorModel

/// A task that died with its worker is a problem until somebody has looked. Any other stays unknown.
final class KilledWorkerTests {
    private let clock = VirtualClock()
    private let monitor: Monitor
    private let ann = Identity(name: "ann", role: .operator_, method: .basic)
    private var software = "chard"

    init() throws {
        monitor = try Monitor.inMemory(clock: clock)
        monitor.catalog.record(["early [acks_late=False]", "late [acks_late=True]"], from: "w")
    }

    private func hear(_ type: String, _ fields: CeleryMap = [:], after seconds: Double = 0.5) async throws {
        clock.jump(by: .seconds(seconds))
        let common: CeleryMap = ["type": .string(type), "hostname": "w", "timestamp": .double(monitor.now), "pid": 7]
        let event = common.merging(fields) { $1 }
        monitor.fleet.hear([event], now: monitor.now)
        try await monitor.history.add([event], now: monitor.now)
        _ = try await FleetWatch(monitor: monitor).takeChanges()
    }

    private func worker(_ subject: String, pid: Int = 7, active: Int, processed: Int) async throws {
        let fields: CeleryMap = [
            "freq": 2, "pid": .int(pid), "active": .int(active), "processed": .int(processed),
            "sw_ident": .string(software), "sw_ver": "1",
        ]
        try await hear("worker-\(subject)", fields)
    }

    /// The task's ID is its name.
    private func start(_ names: String...) async throws {
        try await worker("online", active: 0, processed: 0)
        for name in names {
            try await hear("task-received", ["uuid": .string(name), "name": .string(name), "args": "()"])
            try await hear("task-started", ["uuid": .string(name)])
        }
        try await worker("heartbeat", active: names.count, processed: names.count)
    }

    private func fallSilent() async throws {
        clock.jump(by: .seconds(5))
        _ = try await FleetWatch(monitor: monitor).takeChanges()
    }

    private func phase(_ id: String) async throws -> TaskPhase {
        monitor.phase(of: try #require(try await monitor.history.task(id)), now: monitor.now)
    }

    private func problems() async throws -> [String] {
        try await monitor.work.applyRules(monitor, broker: BrokerPicture(), reports: [:])
        return monitor.work.findings.map(\.text)
    }

    @Test(arguments: ["silence", "restart", "restart in a container", "goodbye"])
    func onlyATaskThatNothingWillRunAgainIsLost(end: String) async throws {
        try await start("early", "late", "undescribed")
        switch end {
        case "silence": try await fallSilent()
        case "goodbye": try await worker("offline", active: 0, processed: 3)
        default: try await worker("online", pid: end == "restart" ? 8 : 7, active: 0, processed: 0)
        }
        #expect(try await [phase("early"), phase("late"), phase("undescribed")] == [.lost, .unknown, .unknown])
        #expect(try await problems() == ["1 task was lost with its worker."])
    }

    @Test(arguments: [7, 8]) func aNewWorkerDoesNotEndTheProblem(pid: Int) async throws {
        try await start("early")
        try await fallSilent()
        try await worker("online", pid: pid, active: 0, processed: 0)
        try await worker("heartbeat", pid: pid, active: 0, processed: 0)
        #expect(try await problems().count == 1)

        // Nor does a later silence that turns out to be harmless.
        try await fallSilent()
        try await worker("heartbeat", pid: pid, active: 0, processed: 0)
        #expect(try await problems().count == 1)
    }

    @Test(arguments: ["heartbeat", "online"]) func aWorkerThatWasOnlyCutOffHasLostNothing(sign: String) async throws {
        try await start("early")
        try await fallSilent()
        try await worker(sign, active: 0, processed: 1)
        #expect(try await phase("early") == .unknown)
        #expect(try await problems().isEmpty)
    }

    @Test func aSecondWorkerWithTheSameNameKillsNothing() async throws {
        try await start("early")
        try await worker("online", pid: 8, active: 0, processed: 0)
        try await worker("heartbeat", active: 1, processed: 1)
        #expect(try await problems().isEmpty)
    }

    @Test func celerysGoodbyeComesBeforeItsTasksEnd() async throws {
        software = "py-celery"
        try await start("early")
        try await worker("offline", active: 1, processed: 1)
        try await worker("online", pid: 8, active: 0, processed: 0)
        #expect(try await phase("early") == .unknown)
    }

    @Test(arguments: ["gap", "idle", "ignored"]) func anEndThatWasMissedStaysUnknown(reason: String) async throws {
        try await start("early")
        clock.jump(by: .seconds(1))
        switch reason {
        case "gap": try await monitor.history.loseSight(inGapUntil: monitor.now)
        case "idle": try await worker("heartbeat", active: 0, processed: 1)
        default: try await hear(SilentEnd.eventType, ["uuid": "early"])
        }
        try await fallSilent()
        #expect(try await phase("early") == .unknown)
    }

    @Test func aLateOutcomeEndsTheProblem() async throws {
        try await start("early")
        try await fallSilent()
        try await hear("task-succeeded", ["uuid": "early", "hostname": "other"])
        #expect(try await problems().isEmpty)
    }

    @Test func dismissingCoversOnlyWhatWasShown() async throws {
        try await start("early")
        let before = monitor.now
        try await fallSilent()
        for (until, remaining) in [(before, 1), (monitor.now, 0)] {
            _ = try await DismissLostTasks(ActionForm([("until", "\(until)")])).run(monitor, as: ann)
            #expect(try await problems().count == remaining)
        }
        #expect(try await phase("early") == .lost)
    }

    @Test func onlyAConfirmedRetryEndsTheProblem() async throws {
        try await start("early")
        try await fallSilent()
        let claim = Repetition(newID: "new", who: "ann", time: monitor.now, isConfirmed: false)
        #expect(try await monitor.history.claim(claim, of: "early", after: []))
        #expect(try await problems().count == 1)
        try await monitor.history.amend(claim, of: "early", newID: "new")
        #expect(try await problems().isEmpty)
    }
}
