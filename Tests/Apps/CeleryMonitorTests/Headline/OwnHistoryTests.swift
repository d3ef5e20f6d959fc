import CeleryProtocol
import OrderedCollections
import Testing

@testable import CeleryMonitor
@testable import ChardAlerts
@testable import ChardMonitorModel

/// Each task name is judged against its own history, from its events to the headline.
struct OwnHistoryTests {
    private static let green = "No problems"
    private let fleet: PlayedFleet

    init() throws { fleet = try PlayedFleet(["w": .init(version: "1")]) }

    private func play(_ seconds: Int, runtime: Double, each count: Int = 10) async throws -> [String] {
        try await fleet.play(seconds: seconds) { _ in
            for _ in 1...count { fleet.run("pears.grade", on: "w", "succeeded", ["runtime": .double(runtime)]) }
        }
    }

    @Test(arguments: [(1.0, "Task pears.grade is 10 times slower on version 2"), (0.2, green)])
    func aSlowerDeployIsNamedUntilItIsRolledBack(runtime: Double, title: String) async throws {
        _ = try await play(30, runtime: 0.1)
        fleet.workers["w"]?.version = "2"
        #expect(try await play(20, runtime: runtime).last == title)
        fleet.workers["w"]?.version = "1"
        #expect(try await play(10, runtime: 0.1).last == Self.green)
    }

    @Test func theFirstRunsOfADeployMayBeSlow() async throws {
        _ = try await play(30, runtime: 0.1)
        fleet.workers["w"]?.version = "2"
        let titles = try await play(5, runtime: 2, each: 8) + play(30, runtime: 0.1)
        #expect(Set(titles) == [Self.green])
    }

    @Test(arguments: [true, false]) func withoutADeployASlowerTaskMattersIfItsQueueGrows(grows: Bool) async throws {
        _ = try await play(20, runtime: 0.1, each: 150)
        fleet.skip(hours: 1)
        let now = fleet.monitor.now
        let sample = QueueSample(
            queue: "celery",
            time: now - 60,
            ready: 0,
            unacknowledged: 0,
            consumers: 1,
            published: 0,
            delivered: 0
        )
        fleet.broker.queues = [
            FindingsTests.queue("celery") { $0.backlog = Backlog([sample], ready: grows ? 90 : 3, now: now) }
        ]
        #expect(
            try await play(20, runtime: 1).last
                == (grows ? "Task pears.grade is 10 times slower than usual" : Self.green)
        )
    }

    @Test func anHourlyTaskThatAlwaysFailsIsNamedUntilItSucceeds() async throws {
        var titles: [String] = []
        for _ in 1...4 {
            titles += try await fleet.play(seconds: 5) { _ in fleet.fail("ledger.close", on: "w", "OSError('secret')") }
            fleet.skip(hours: 1)
        }
        let title = "Task ledger.close keeps failing with OSError"
        #expect(titles == [Self.green, Self.green, title, title])
        #expect(fleet.verdict(try await fleet.findingsAfterRestart()).verdictTitle == title)
        #expect(try await fleet.play(seconds: 5) { _ in fleet.run("ledger.close", on: "w") } == [Self.green])
    }

    @Test(
        arguments: [
            ["tasks": ["shop.charge": ["throws": ["Declined"]]]], ["shop.charge [throws=(<class 'shop.Declined'>,)]"],
        ] as [CeleryValue]
    )
    func expectedExceptionsAreNoFailures(reply: CeleryValue) async throws {
        fleet.monitor.catalog.record(reply, from: "w")
        let titles = try await fleet.play(seconds: 30) { _ in
            for _ in 1...5 { fleet.fail("shop.charge", on: "w", "Declined()") }
        }
        #expect(Set(titles) == [Self.green])
        let inputs = await AlertGatherer().gather(fleet.monitor, Self.onlyErrorRate, now: fleet.monitor.now + 1)
        #expect(inputs.recent == AlertInputs.TaskCounts(succeeded: 30, failed: 0))
        let later = try await fleet.play(seconds: 30) { _ in
            for _ in 1...5 { fleet.fail("shop.charge", on: "w", "KeyError()") }
        }
        #expect(later.last == "Task shop.charge keeps failing with KeyError")
    }

    private static var onlyErrorRate: AlertSettings {
        var settings = MonitorSettings().alerts
        settings.rules = settings.rules.filter { $0.key == ErrorRateRule.name }
        return settings
    }

    @Test func aRetryWhileAnExceptionIsHandledIsNoPolling() async throws {
        let traceback = """
            Traceback (most recent call last):
              File "a.py", line 1, in a
            requests.exceptions.Timeout: secret

            During handling of the above exception, another exception occurred:

            Traceback (most recent call last):
              File "a.py", line 3, in a
            celery.exceptions.Retry: Retry in 1s
            """
        let titles = try await fleet.play(seconds: 30) { _ in
            for _ in 1...3 {
                fleet.run("crm.sync", on: "w", "retried", ["exception": "None", "traceback": .string(traceback)])
            }
        }
        #expect(titles.last == "Task crm.sync keeps retrying after Timeout")
    }

    @Test func pollingIsAStormForATaskThatUsuallySucceedsAtOnce() async throws {
        _ = try await play(10, runtime: 0.1, each: 30)
        fleet.skip(hours: 1)
        let titles = try await fleet.play(seconds: 20) { _ in
            for _ in 1...20 { fleet.fail("pears.grade", on: "w", "None", retries: true) }
        }
        #expect(titles.last == "Task pears.grade keeps retrying")
    }

    @Test(arguments: [true, false]) func aSenderThatHasStoppedIsNamedIfItsTaskStillExists(
        isRegistered: Bool
    ) async throws {
        fleet.monitor.catalog.record(isRegistered ? ["ledger.close"] : [], from: "w")
        for _ in 1...26 {
            #expect(try await fleet.play(seconds: 5) { _ in fleet.run("ledger.close", on: "w") } == [Self.green])
            fleet.skip(hours: 1)
        }
        fleet.skip(hours: 2.5)
        #expect(
            try await fleet.play(seconds: 5) == [isRegistered ? "Task ledger.close has stopped arriving" : Self.green]
        )
    }
}
