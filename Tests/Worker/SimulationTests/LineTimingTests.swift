import ChardEngine
import ChardTestClock
import Testing

@testable import ChardSettings

/// When tasks start that wait for a limit or a delay. Times are milliseconds.
struct LineTimingTests {
    private static func limited(to rate: String, hasRedis: Bool = true, slots: Int? = nil) throws -> TimedWorld {
        try TimedWorld(slots: slots, hasRedis: hasRedis) { task, _ in task.rateLimit = RateLimit(rate).map { .on($0) } }
    }

    @Test(arguments: [true, false]) func aSecondWorkerDoublesTheRateOfABacklog(hasRedis: Bool) async throws {
        let starts = try await VirtualClock.onThread {
            let world = try Self.limited(to: "2/s", hasRedis: hasRedis)
            for _ in 0..<100 { world.send() }
            world.run(until: 4900)
            try world.addWorker()
            world.run(until: 9800)
            return world.starts
        }
        #expect(starts.count { $0 < 4900 } == 10)
        #expect(starts.count { $0 >= 4900 } == 20)
    }

    @Test(arguments: [true, false]) func aPurgeStopsARateLimitedBacklog(hasRedis: Bool) async throws {
        let starts = try await VirtualClock.onThread {
            let world = try Self.limited(to: "1/s", hasRedis: hasRedis)
            for _ in 0..<20 { world.send() }
            world.run(until: 2500)
            world.perform { _ = try await $0.purgeParked(of: "q") }
            world.run(until: 10_000)
            // Nothing stays booked for the purged tasks.
            world.send()
            world.run(until: 30_000)
            return world.starts
        }
        #expect(starts == [0, 1000, 2000, 10_000])
    }

    @Test func revokedTasksUseNoTokens() async throws {
        let starts = try await VirtualClock.onThread {
            let world = try Self.limited(to: "6/m")
            for number in 0..<10 {
                var options = SendOptions()
                options.id = "task-\(number)"
                world.send(TimedTask(), options)
            }
            world.engine.revoke((1..<9).map { "task-\($0)" }, terminate: false)
            world.run(until: 25_000)
            return world.starts
        }
        #expect(starts == [0, 10_000])
    }

    @Test(arguments: [true, false]) func theLastWorkerReturnsItsParkedTasks(hasRedis: Bool) async throws {
        let counts = try await VirtualClock.onThread {
            let world = try Self.limited(to: "1/m", hasRedis: hasRedis)
            for _ in 0..<300 { world.send() }
            let parked = world.count(in: "chard.waiting.")
            world.shutDown()
            return [parked, world.count(in: "chard.waiting."), world.count(in: "q")]
        }
        #expect(counts == [299, 0, 299])
    }

    @Test func aSmallCustomerPassesBacklogsThatFillAllSlots() async throws {
        let labels = try await VirtualClock.onThread {
            let world = try TimedWorld(slots: 2) { task, _ in task.flow.concurrency = .on(ConcurrencyLimit(1, key: "x"))
            }
            for number in 0..<80 { world.send(TimedTask(work: 1, x: .string("big\(number % 4)"))) }
            world.send(TimedTask(work: 1, x: "small"))
            world.run(until: 60_000)
            return world.labels
        }
        #expect(labels.count == 81)
        #expect(try #require(labels.firstIndex(of: "small")) <= 4)
    }

    @Test func tasksWithBothLimitsKeepBoth() async throws {
        let starts = try await VirtualClock.onThread {
            let world = try TimedWorld { task, _ in
                task.flow.concurrency = .on(ConcurrencyLimit(1, key: "x"))
                task.rateLimit = RateLimit("4/s" as String).map { .on($0) }
            }
            for number in 0..<12 { world.send(TimedTask(work: 1, x: .int(number % 2))) }
            world.run(until: 20_000)
            return world.starts
        }
        #expect(starts.count == 12)
        #expect(zip(starts, starts.dropFirst()).allSatisfy { $1 - $0 >= 125 })
        #expect(zip(starts, starts.dropFirst(2)).allSatisfy { $1 - $0 >= 1000 })
        #expect(try #require(starts.last) < 6500)
    }

    @Test func aDueTaskPassesTheBacklogThatWasSentAfterIt() async throws {
        let labels = try await VirtualClock.onThread {
            let world = try TimedWorld(slots: 1)
            var options = SendOptions()
            options.countdown = .milliseconds(4500)
            world.send(TimedTask(work: 1, x: "first"))
            // It arrives while the slot is busy.
            world.send(TimedTask(x: "due"), options)
            for _ in 0..<20 { world.send(TimedTask(work: 1, x: "backlog")) }
            world.run(until: 8000)
            return world.labels
        }
        #expect(labels.firstIndex(of: "due") == 5)
    }

    @Test func aStormOfDueTasksLeavesOthersAQuarterOfTheTime() async throws {
        let labels = try await VirtualClock.onThread {
            let world = try TimedWorld(slots: 1)
            var options = SendOptions()
            options.countdown = .seconds(3)
            for _ in 0..<60 { world.send(TimedTask(work: 1, x: "due"), options) }
            world.run(until: 3100)
            for _ in 0..<60 { world.send(TimedTask(work: 1, x: "other")) }
            world.run(until: 49_500)
            return world.labels
        }
        #expect(labels.prefix(7).allSatisfy { $0 == "due" })
        #expect(labels.dropFirst(7).count { $0 == "other" } == 10)
    }
}
