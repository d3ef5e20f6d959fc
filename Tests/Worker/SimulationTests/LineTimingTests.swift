import CeleryProtocol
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

    @Test(arguments: [1, 2]) func slowTasksBehindARateLimitedBacklogDelayItOnlyOnce(slots: Int) async throws {
        let (starts, labels) = try await VirtualClock.onThread {
            let world = try Self.limited(to: "5/s", slots: slots)
            for _ in 0..<30 { world.send() }
            for _ in 0..<40 { world.send(plain: PlainTask(work: 3)) }
            world.run(until: 30_000)
            return (world.starts, world.labels)
        }
        #expect(starts.count == 30)
        #expect(try #require(starts.last) <= 12_000)
        // The starts that it has missed do not follow in a burst.
        #expect(zip(starts, starts.dropFirst(6)).allSatisfy { $1 - $0 > 1000 })
        #expect(labels.count >= 7 * slots)
    }

    @Test(arguments: [true, false]) func dueTasksTakeTurnsWithTheirRateLimitedBacklog(hasRedis: Bool) async throws {
        let labels = try await VirtualClock.onThread {
            let world = try Self.limited(to: "2/s", hasRedis: hasRedis)
            var options = SendOptions()
            options.countdown = .milliseconds(3200)
            for _ in 0..<5 { world.send(TimedTask(x: "due"), options) }
            for _ in 0..<30 { world.send(TimedTask(x: "backlog")) }
            world.run(until: 17_100)
            return world.labels
        }
        #expect(labels.count == 35)
        #expect(labels.indices.filter { labels[$0] == "due" } == [8, 10, 12, 14, 16])
    }

    @Test(arguments: [true, false]) func theHigherPriorityGoesFirst(isParkedHigher: Bool) async throws {
        let labels = try await VirtualClock.onThread {
            let world = try TimedWorld(slots: 1, maxPriority: 9) { task, _ in
                task.flow.concurrency = .on(ConcurrencyLimit(1))
            }
            var parked = SendOptions()
            var queued = SendOptions()
            (parked.priority, queued.priority) = isParkedHigher ? (9, 1) : (1, 9)
            for _ in 0..<5 { world.send(TimedTask(work: 1, x: "parked"), parked) }
            world.run(until: 500)
            for _ in 0..<4 { world.send(plain: PlainTask(work: 1), queued) }
            world.run(until: 20_000)
            return world.labels
        }
        #expect(labels.count == 9)
        #expect(labels[1...4].allSatisfy { $0 == (isParkedHigher ? "parked" : "plain") })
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

    /// A call may find the line empty just before more tasks join it. Only the time between two bursts may be idle.
    @Test(arguments: 0..<24) func aLineThatWasEmptyIsCalledAgain(seed: Int) async throws {
        let (starts, ends) = try await VirtualClock.onThread {
            let dice = Dice(seed: seed)
            let world = try TimedWorld(slots: dice.pick(1, 2, 4), latency: dice) { task, _ in
                task.rateLimit = RateLimit("10/s" as String).map { .on($0) }
            }
            var time = 0
            var ends = [Int]()
            for _ in 0..<3 {
                for _ in 0..<dice.pick(12, 14) {
                    world.send(TimedTask(milliseconds: dice.pick(1, 20, 60)))
                    time += dice.pick(0, 0, 1, 10)
                    world.run(until: time)
                }
                time += dice.pick(1400, 1500, 2000)
                world.run(until: time)
                ends.append(time)
            }
            return (world.starts, ends)
        }
        let gaps = zip(starts, starts.dropFirst()).filter { $1 - $0 > 300 }
        #expect(gaps.allSatisfy { gap in ends.contains { (gap.0...gap.1).contains(Double($0)) } }, "\(gaps) \(ends)")
    }

    @Test func prefetchedTasksKeepTheirOrderThroughAPause() async throws {
        let labels = try await VirtualClock.onThread {
            let world = try TimedWorld(slots: 1)
            world.send(plain: PlainTask(work: 10))
            for number in 0..<3 { world.send(TimedTask(x: .string("\(number)"))) }
            world.run(until: 500)
            world.perform { try await FlowControl($0).pause(Pause(task: TimedTask.name)) }
            world.run(until: 3000)
            for number in 3..<6 { world.send(TimedTask(x: .string("\(number)"))) }
            world.run(until: 12_000)
            world.perform { celery in
                let flow = try FlowControl(celery)
                for pause in try await flow.pauses() { try await flow.resume(pause.id) }
            }
            world.run(until: 15_000)
            return world.labels
        }
        #expect(labels == ["plain", "0", "1", "2", "3", "4", "5"])
    }

    @Test func workersTakeTurnsAtALimitIfTheirQueueParksNothing() async throws {
        let labels = try await VirtualClock.onThread {
            let world = try TimedWorld(slots: 2, arguments: ["x-message-ttl": .integer(600_000)]) { task, _ in
                task.flow.concurrency = .on(ConcurrencyLimit(1))
            }
            for _ in 0..<100 { world.send(TimedTask(x: "first worker", milliseconds: 130)) }
            try world.addWorker()
            world.reverseWorkers()
            world.send(TimedTask(x: "second worker"))
            world.run(until: 15_000)
            return world.labels
        }
        #expect(try #require(labels.firstIndex(of: "second worker")) < 20)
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
