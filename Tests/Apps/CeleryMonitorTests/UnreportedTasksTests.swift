import CeleryProtocol
import CeleryWorker
import ChardMonitorModel
import ChardTestClock
import OrderedCollections
import Testing

@testable import CeleryMonitor

/// Heartbeats and task events describe the same tasks at different times, which must not look like missing events.
@Suite struct UnreportedTasksTests {
    private let clock = VirtualClock()
    private let fleet: Fleet
    private let name = "celery@one"

    init() {
        let clock = clock
        fleet = Fleet { clock.seconds }
        beat(0)
    }

    private func send(_ type: String, _ fields: CeleryMap = [:]) {
        let event: CeleryMap = ["type": .string(type), "hostname": .string(name), "freq": 2, "pid": 7]
        fleet.hear([event.merging(fields) { $1 }], now: clock.seconds)
    }

    /// Returns whether the monitor warned of missing events after any of these heartbeats.
    @discardableResult
    private func beat(_ counts: Int...) -> Bool {
        counts.map { processed in
            clock.jump(by: .seconds(2))
            send("worker-heartbeat", ["processed": .int(processed)])
            return isWarning
        }.contains(true)
    }

    private var isWarning: Bool {
        var situation = Situation(now: clock.seconds)
        situation.workers = fleet.workers
        return !FindingRules.events(situation).isEmpty
    }

    @Test func eventsBeforeTheirHeartbeatAreNoProblem() {
        send("task-succeeded")
        #expect(!isWarning)
        #expect(!beat(5, 5, 5))
    }

    @Test func eventsAfterTheirHeartbeatAreNoProblem() {
        #expect(!beat(5))
        send("task-succeeded")
        #expect(!beat(5, 5))
    }

    @Test func threeTasksWithoutEventsAreReportedForAMinute() {
        #expect(!beat(1, 2, 2))
        #expect(beat(3))
        for _ in 1..<30 { #expect(beat(3)) }
        #expect(!beat(3))
    }

    @Test(arguments: ["task-started", "worker-online"])
    func aTaskEventOrARestartEndsTheWarning(type: String) {
        #expect(beat(5, 5))
        send(type)
        #expect(!isWarning)
    }

    @Test func tasksAroundEnablingEventsDoNotCount() {
        #expect(beat(5, 5))
        fleet.switchEvents(of: name, true)
        #expect(!beat(10))
        send("task-succeeded")
        #expect(!beat(15, 15, 15))
        #expect(fleet.worker(name)?.areEventsOn == true)
    }

    @Test func tasksThatRanWhileTheMonitorWasDisconnectedDoNotCount() {
        fleet.deafen()
        clock.jump(by: .seconds(60))
        fleet.listen()
        #expect(!beat(50, 50, 50))
    }

    @Test func aRestartedWorkerIsNew() {
        let first = clock.seconds
        beat(0, 0)
        #expect(fleet.worker(name)?.firstHeard == first)
        send("worker-heartbeat", ["pid": 8])
        #expect(fleet.worker(name)?.firstHeard == clock.seconds)
    }
}
