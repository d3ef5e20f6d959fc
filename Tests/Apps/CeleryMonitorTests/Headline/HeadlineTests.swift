import CeleryProtocol
import OrderedCollections
import Testing

@testable import CeleryMonitor
@testable import ChardAlerts
@testable import ChardMonitorModel

/// Incidents of a Python app, from their events to the Overview's headline.
struct HeadlineTests {
    private static let green = "No problems"
    private static let mebibyte = 1 << 20

    private func fleet(_ versions: [String?], isCelery: Bool = false) throws -> PlayedFleet {
        let workers = versions.enumerated().map {
            ("w\($0 + 1)", PlayedFleet.Worker(version: $1, isCelery: isCelery))
        }
        return try PlayedFleet(Dictionary(uniqueKeysWithValues: workers))
    }

    // MARK: Workers and versions

    @Test(
        arguments: [
            (["a", "a", "b"], "w3 (version b) fails shop.charge with KeyError"),
            (["a", "b", "b"], "w3 fails shop.charge with KeyError"),
            ([nil, nil, nil], "w3 fails shop.charge with KeyError"),
        ] as [([String?], String)]
    )
    func aBadDeployOnOneOfThreeWorkers(versions: [String?], title: String) async throws {
        let fleet = try fleet(versions, isCelery: versions[0] == nil)
        try await fleet.play(seconds: 40) { _ in
            for worker in ["w1", "w2", "w3"] { fleet.run("mail.send", on: worker) }
            for worker in ["w1", "w2"] { fleet.run("shop.charge", on: worker) }
            fleet.fail("shop.charge", on: "w3", "KeyError('secret')")
        }
        let verdict = fleet.verdict
        #expect(verdict.verdictTitle == title && verdict.troubles.count == 1)
        #expect(verdict.verdictLink == "/task-names/shop.charge" && verdict.verdictExample != nil)
        #expect(!verdict.verdictText.contains("secret"))
    }

    @Test func aVersionOnAllWorkersIsComparedWithTheOneBeforeIt() async throws {
        let fleet = try fleet(["a", "a"])
        func succeed(_: Int) { for worker in ["w1", "w2", "w1", "w2"] { fleet.run("shop.charge", on: worker) } }
        try await fleet.play(seconds: 30, succeed)
        fleet.workers = ["w1": .init(version: "b"), "w2": .init(version: "b")]
        let titles = try await fleet.play(seconds: 30) { _ in
            for worker in ["w1", "w2"] { fleet.fail("shop.charge", on: worker, "KeyError(1)") }
        }
        #expect(titles.last == "Version b fails shop.charge with KeyError")
        fleet.workers = ["w1": .init(version: "a"), "w2": .init(version: "a")]
        #expect(try await fleet.play(seconds: 10, succeed).last == Self.green, "after the rollback")
    }

    @Test func theWorkerOfAFlakyTaskIsNotBlamed() async throws {
        let fleet = try fleet(["a", "a", "b"])
        let titles = try await fleet.play(seconds: 60) { _ in
            for worker in ["w1", "w2", "w3"] { fleet.run("mail.send", on: worker) }
            for _ in 1...2 {
                fleet.run("crm.sync", on: "w3")
                fleet.fail("crm.sync", on: "w3", "TimeoutError()")
            }
        }
        #expect(Set(titles) == [Self.green, "Task crm.sync fails often with TimeoutError"])
    }

    // MARK: Task names

    @Test func aRetryStormIsNamedAlsoAfterARestartAndInAnAlert() async throws {
        let fleet = try fleet(["a", "a"])
        let title = "Task seeds.order keeps retrying after ConnectionError"
        let titles = try await fleet.play(seconds: 30) { _ in
            for worker in ["w1", "w2"] {
                fleet.run("mail.send", on: worker)
                fleet.fail("seeds.order", on: worker, "ConnectionError('refused')", retries: true)
            }
        }
        #expect(titles.first == Self.green && titles.last == title)
        #expect(fleet.verdict(try await fleet.findingsAfterRestart()).verdictTitle == title)
        var inputs = AlertInputs(now: fleet.monitor.now)
        inputs.work = fleet.monitor.work.findings
        let readings = TaskFailingRule.readings(inputs, TaskFailingRule.defaults)
        #expect(readings?.map(\.subject) == ["seeds.order"] && readings?.first?.text == title)
        let later = try await fleet.play(seconds: 35) { _ in for _ in 1...3 { fleet.run("seeds.order", on: "w1") } }
        #expect(later.last == Self.green)
    }

    @Test(arguments: [true, false]) func aThrottledTaskIsNotFailing(isCelery: Bool) async throws {
        let fleet = try fleet([nil], isCelery: isCelery)
        let traceback = """
            Traceback (most recent call last):
            HTTPError: 429

            During handling of the above exception, another exception occurred:

            Traceback (most recent call last):
            chard_worker.Throttled: throttled for 2s

            """
        let fields: CeleryMap =
            isCelery ? ["exception": "None", "traceback": .string(traceback)] : ["exception": "Throttled(2.0)"]
        let titles = try await fleet.play(seconds: 60) { _ in
            for _ in 1...20 { fleet.run("crm.push", on: "w1", "retried", fields) }
        }
        #expect(Set(titles) == [Self.green])
    }

    @Test(arguments: [true, false]) func aHealthyFleetStaysGreen(isCelery: Bool) async throws {
        let fleet = try fleet([nil, nil, nil], isCelery: isCelery)
        let titles = try await fleet.play(seconds: 120) { step in
            let worker = "w\(step % 3 + 1)"
            for other in ["w1", "w2", "w3"] { fleet.run("shop.charge", on: other) }
            if step % 4 == 0 { fleet.fail("shop.charge", on: worker, "CardDeclined()") }
            for _ in 1...2 { fleet.fail("crm.sync", on: worker, "TimeoutError()", retries: true) }
            fleet.run("crm.sync", on: worker)
            for name in ["celery.chord_unlock", "export.poll"] { fleet.fail(name, on: worker, "None", retries: true) }
        }
        #expect(Set(titles) == [Self.green])
    }

    // MARK: Stuck tasks and queues

    @Test func aHungSocketIsNamedWithItsLineAndNoAdviceToAddWorkers() async throws {
        let fleet = try fleet(["a"])
        try await fleet.play(seconds: 5) { _ in for _ in 1...20 { fleet.run("crm.sync", on: "w1") } }
        let id = fleet.start("crm.sync", on: "w1")
        try await fleet.play(seconds: 10) { if $0 == 0 { fleet.start("crm.sync", on: "w1") } }
        fleet.monitor.work.note(location: "crm/tasks.py:12 in sync", of: id)
        fleet.broker.queues = [
            FindingsTests.queue("celery") {
                $0.ready = 9
                $0.consumers = 1
                $0.oldest = 1
            }
        ]
        let titles = try await fleet.play(seconds: 30)
        #expect(titles.first == Self.green && titles.last == "Task crm.sync is stuck on w1 at crm/tasks.py:12 in sync")
        #expect(fleet.verdict.verdictLink == "/tasks/\(id)" && fleet.verdict.verdictClass == "critical")
        var inputs = AlertInputs(now: fleet.monitor.now)
        inputs.work = fleet.monitor.work.findings
        inputs.broker = fleet.broker
        let advice = OldestMessageRule.readings(inputs, OldestMessageRule.defaults)?.first?.advice
        #expect(advice?.hasPrefix("Task crm.sync is stuck") == true)
    }

    @Test(
        arguments: [
            (nil, 2, true, "Task video.encode may be stuck on w1"), (nil, 2, false, green), (nil, 1, true, green),
            (600, 2, true, green),
        ] as [(Double?, Int, Bool, String)]
    )
    func longTasksMatterOnlyIfTheyAreNewAndBlockOthers(
        earlier: Double?,
        runs: Int,
        waits: Bool,
        title: String
    )
        async throws
    {
        let fleet = try fleet(["a"])
        if let earlier { fleet.run("video.encode", on: "w1", "succeeded", ["runtime": .double(earlier)]) }
        for _ in 1...runs { fleet.start("video.encode", on: "w1") }
        if waits { _ = fleet.receive("mail.send", on: "w1") }
        #expect(try await fleet.play(seconds: 60).last == title)
    }

    @Test func aQueueStallsWhileAnotherMoves() async throws {
        let fleet = try PlayedFleet(["w1": .init(queues: ["celery", "mail"])])
        fleet.broker.queues = ["celery", "mail"].map {
            FindingsTests.queue($0) {
                $0.ready = 7
                $0.consumers = 1
            }
        }
        let titles = try await fleet.play(seconds: 55) { _ in fleet.run("shop.charge", on: "w1") }
        #expect(titles.first == Self.green && titles.last == "Queue mail is stalled with 7 waiting tasks")
        #expect(fleet.verdict.troubles.count == 1)
    }

    // MARK: Memory

    private func usage(_ memory: inout Int, growth: Int) -> CeleryMap {
        memory += growth
        return ["child": 7, "memory": .int(memory), "memory_growth": .int(growth), "memory_peak": .int(memory)]
    }

    @Test(arguments: [(5, "Task images.resize leaks about 5 MiB per run"), (0, green)])
    func aLeakAmongTenInnocentTasks(leak: Int, title: String) async throws {
        let fleet = try fleet(["a"])
        var memory = 50 * Self.mebibyte
        let titles = try await fleet.play(seconds: 50) { step in
            for number in 0..<10 {
                // Each warms up, and then the allocator takes and returns memory.
                let growth = step == 0 ? 40 : (step + number) % 2 == 0 ? 8 : -8
                fleet.run("innocent.\(number)", on: "w1", "succeeded", usage(&memory, growth: growth * Self.mebibyte))
            }
            fleet.run("images.resize", on: "w1", "succeeded", usage(&memory, growth: leak * Self.mebibyte))
        }
        #expect(titles.last == title && fleet.verdict.troubles.count == (leak > 0 ? 1 : 0))
    }

    @Test(arguments: [
        (100, 1, "A child process was killed for memory: task images.resize leaks"),
        (0, 400, "A child process was killed for memory: task mail.send took 400 MiB"),
    ])
    func aKillIsBlamedOnTheTaskThatTookTheMemory(leak: Int, rise: Int, title: String) async throws {
        let fleet = try fleet(["a"])
        var memory = 50 * Self.mebibyte
        for _ in 1...3 {
            fleet.run("images.resize", on: "w1", "succeeded", usage(&memory, growth: leak * Self.mebibyte))
        }
        var kill = usage(&memory, growth: rise * Self.mebibyte)
        kill["out_of_memory"] = true
        kill["exception"] = "WorkerLostError('signal 9 (SIGKILL)')"
        fleet.run("mail.send", on: "w1", "failed", kill)
        #expect(try await fleet.play(seconds: 5) == [title])
        #expect(fleet.verdict.verdictText.contains("ran mail.send"))
    }
}
