import CeleryProtocol
import CeleryWorker
import ChardTestClock
import ChardTestHistory
import OrderedCollections
import Testing

@testable import CeleryMonitor
@testable import ChardHistory
@testable import ChardMonitorModel

@Suite struct FleetTests {
    private let clock = VirtualClock()
    private let fleet: Fleet

    init() {
        let clock = clock
        fleet = Fleet { clock.seconds }
    }

    private func tell(_ type: String, _ name: String = "celery@one", _ fields: CeleryMap = [:]) {
        var event: CeleryMap = [
            "type": .string(type), "hostname": .string(name), "timestamp": .double(clock.seconds), "freq": 2, "pid": 7,
        ]
        event.merge(fields) { $1 }
        fleet.hear([event], now: clock.seconds)
    }

    /// `KilledWorkerTests` covers deaths.
    private func changes() -> [Fleet.Change] {
        fleet.changes().map(\.change).filter { if case .died = $0 { false } else { true } }
    }

    @Test func aWorkerIsAliveForTwoHeartbeats() {
        tell("worker-heartbeat", "celery@one", ["active": 3, "processed": 9, "loadavg": [1, 2.5, 3]])
        #expect(fleet.worker("celery@one")?.isAlive == true && fleet.worker("celery@one")?.active == 3)
        #expect(fleet.worker("celery@one")?.load == [1, 2.5, 3])
        #expect(changes() == [.back])
        clock.jump(by: .seconds(3.9))
        #expect(fleet.worker("celery@one")?.isAlive == true)
        clock.jump(by: .seconds(0.2))
        #expect(fleet.worker("celery@one")?.isAlive == false)
        #expect(changes() == [.gone] && changes().isEmpty)
        tell("worker-heartbeat", "celery@one", ["active": 0])
        #expect(fleet.worker("celery@one")?.isAlive == true)
    }

    @Test func numbersThatAreNoneAreNotTaken() {
        let numbers: CeleryValue = [.double(.nan), .double(.infinity), 2]
        tell("worker-heartbeat", "celery@one", ["active": .int(.max), "processed": .int(.min), "loadavg": numbers])
        tell("worker-heartbeat", "celery@two", ["active": .int(.max)])
        #expect(fleet.worker("celery@one")?.load == [2])
        #expect(fleet.workers.reduce(0) { $0 + ($1.active ?? 0) } > 0, "their sum does not overflow")
        #expect(fleet.worker("celery@one")?.processed == 0)
    }

    @Test func whetherAWorkerTellsOfItsTasksIsFoundOut() {
        func areOn() -> Bool? { fleet.worker("celery@one")?.areEventsOn }
        func beat(_ processed: Int) {
            clock.jump(by: .seconds(2))
            tell("worker-heartbeat", "celery@one", ["processed": .int(processed)])
        }
        beat(5)
        beat(5)
        #expect(areOn() == nil, "it has run nothing since")
        beat(6)
        tell("task-succeeded")
        #expect(areOn() == true, "events may come after the heartbeat that counts their tasks")
        beat(6)
        beat(9)
        #expect(areOn() == true)
        beat(9)
        #expect(areOn() == false)
        fleet.switchEvents(of: "celery@one", true)
        #expect(areOn() == true)
        fleet.switchEvents(of: "celery@one", false)
        tell("task-succeeded")
        #expect(areOn() == false, "that one was on its way")
        clock.jump(by: .seconds(4))
        tell("task-succeeded")
        #expect(areOn() == true, "somebody else has switched them on")
    }

    @Test func aGoodbyeIsBelievedAndARestartSeen() {
        tell("worker-online")
        tell("worker-offline")
        #expect(fleet.worker("celery@one")?.isOffline == true && fleet.worker("celery@one")?.isAlive == false)
        tell("worker-online", "celery@one", ["pid": 8])
        #expect(changes() == [.back, .gone, .restarted(clock.seconds)])
        #expect(fleet.worker("celery@one")?.isAlive == true)
    }

    @Test func whatBecameOfWorkersIsTold() {
        func told() -> [String] { fleet.annotations().map(\.text) }
        tell("worker-heartbeat", "celery@known")
        #expect(told().isEmpty, "it was there before anybody listened")
        tell("worker-online")
        tell("worker-heartbeat")
        #expect(told() == ["came"])
        tell("worker-offline")
        tell("worker-offline")
        tell("worker-online")
        #expect(told() == ["stopped", "came back"])
        tell("worker-online", "celery@one", ["pid": 8, "sw_ident": "chard", "sw_ver": "1.0"])
        tell("worker-online", "celery@one", ["pid": 9, "sw_ident": "chard", "sw_ver": "1.1"])
        #expect(told() == ["restarted", "restarted with chard 1.1, before chard 1.0"])
        let heard = clock.seconds
        clock.jump(by: .seconds(10))
        _ = fleet.changes()
        #expect(fleet.annotations().filter { $0.subject == "celery@one" }.map(\.time) == [heard])
        tell("worker-heartbeat", "celery@one", ["pid": 9])
        #expect(told() == ["is heard of again"])
    }

    @Test func aGoodbyeIsKnownAfterARestart() async throws {
        let history = try Fixture.history()
        func restarted() async throws -> WorkerStatus? {
            try await history.remember(fleet.touched())
            let next = Fleet { [clock] in clock.seconds }
            next.restore(try await history.knownWorkers())
            return next.worker("celery@one")
        }
        tell("worker-online")
        #expect(try await restarted()?.isOffline == false)
        tell("worker-offline")
        #expect(try await restarted()?.isOffline == true)
        tell("worker-online")
        #expect(try await restarted()?.isOffline == false)
    }

    @Test func silenceSaysNothingWhileNobodyListens() {
        tell("worker-heartbeat")
        _ = changes()
        fleet.deafen()
        clock.jump(by: .seconds(100))
        #expect(fleet.worker("celery@one")?.isAlive == true && changes().isEmpty)
        fleet.listen()
        #expect(fleet.worker("celery@one")?.isAlive == true && changes().isEmpty)
        clock.jump(by: .seconds(5))
        #expect(changes() == [.gone])
    }

    @Test func theDeadAreForgottenAndThereIsABound() {
        for number in 0..<6000 { tell("worker-online", "celery@pod-\(number)") }
        #expect(fleet.workers.count <= WorkerTable.maxWorkers)
        #expect(fleet.worker("celery@pod-5999") != nil)
        fleet.forget("celery@pod-5999")
        #expect(fleet.worker("celery@pod-5999") != nil, "it is alive")
        clock.jump(by: .seconds(100))
        fleet.forget("celery@pod-5999")
        #expect(fleet.worker("celery@pod-5999") == nil)
        #expect(fleet.forget(silentFor: 50).contains("celery@pod-1") && fleet.workers.isEmpty)
    }

    @Test func hostileEventsHarmNothing() {
        fleet.hear(
            [
                [:], ["type": "worker-heartbeat"], ["type": "worker-heartbeat", "hostname": 5],
                [
                    "type": "worker-heartbeat", "hostname": "x", "freq": -1, "active": -9, "timestamp": "late",
                    "loadavg": "much",
                ],
                [
                    "type": "worker-heartbeat", "hostname": "x", "freq": 1e300,
                    "processed": .bigInt("99999999999999999999"),
                ],
                ["type": "task-sent", "hostname": "gen1@sender"], ["type": "other", "hostname": "y"],
            ],
            now: clock.seconds
        )
        #expect(fleet.workers.map(\.name) == ["x"] && fleet.worker("x")?.active == 0)
    }

    @Test func whatWaitsForItsTimeIsNotLostWithAWorker() async throws {
        let history = try Fixture.history()
        let times = ["later": Fixture.now + 600, "due": Fixture.now - 1]
        for (id, time) in times {
            let eta = Timestamp(microsecondsSince1970: Int64(time * 1e6)).iso
            try await history.add([Fixture.event("received", id, ["eta": .string(eta)])], now: Fixture.now)
        }
        #expect(try await history.loseSight(of: "celery@one", before: Fixture.now + 1, now: Fixture.now) == 1)
        #expect(try await history.task("later")?.isOrphaned == false)
    }

    @Test func tasksOfThoseThatAreGoneAreLostSightOf() async throws {
        let history = try Fixture.history()
        try await history.add(
            [
                Fixture.event("received", "waits"), Fixture.event("started", "runs"),
                Fixture.event("started", "other", by: "celery@two"),
            ] + Fixture.run("done", "n", at: Fixture.now),
            now: Fixture.now
        )
        #expect(try await history.loseSight(of: "celery@one", before: Fixture.now - 1) == 0)
        #expect(try await history.loseSight(of: "celery@one", before: Fixture.now + 1) == 2)
        #expect(try await history.task("runs")?.isOrphaned == true)
        #expect(try await history.task("other")?.isOrphaned == false)
        try await history.add([Fixture.event("succeeded", "runs", at: Fixture.now + 9)], now: Fixture.now + 9)
        #expect(try await history.task("runs")?.isOrphaned == false)
        try await history.confirm([TaskRecord(id: "waits", state: "RECEIVED", timestamp: Fixture.now + 9)])
        #expect(try await history.task("waits")?.isOrphaned == false)
    }
}
