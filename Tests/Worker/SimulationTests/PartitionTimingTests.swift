import CeleryProtocol
import ChardTestClock
import Testing

@testable import ChardEngine
@testable import ChardSettings

/// Partitions that share a limit. Times are milliseconds.
struct PartitionTimingTests {
    enum Rule: CaseIterable, Sendable { case rate, throttle, limit, namedLimit, rateAndLimit }

    /// Each rule allows ten of the tasks a second, if they take 100 ms.
    private static func world(_ rule: Rule, slots: Int, rate: String = "10/s") throws -> TimedWorld {
        try TimedWorld(partitions: 4) { task, configuration in
            configuration.worker.concurrency = slots
            if [.rate, .rateAndLimit].contains(rule) { task.rateLimit = RateLimit(rate).map { .on($0) } }
            if [.limit, .rateAndLimit].contains(rule) { task.flow.concurrency = .on(ConcurrencyLimit(1)) }
            if rule == .namedLimit { task.flow.concurrency = .on(ConcurrencyLimit(1, name: "all")) }
            if rule == .throttle { task.flow.throttle = .on(Throttle("1/100ms")) }
        }
    }

    private static func send(_ count: Int, to world: TimedWorld, milliseconds: Int? = nil) {
        for partition in 0..<4 {
            var options = SendOptions()
            options.queue = "p.\(partition)"
            for number in 0..<count {
                world.send(TimedTask(x: .string("\(partition).\(number)"), milliseconds: milliseconds), options)
            }
        }
    }

    @Test(arguments: Rule.allCases, [2, 8]) func theyTakeTurnsInOrderAndUseTheLimit(rule: Rule, slots: Int) async throws
    {
        let (starts, labels) = try await VirtualClock.onThread {
            let world = try Self.world(rule, slots: slots)
            Self.send(10, to: world, milliseconds: [.rate, .throttle].contains(rule) ? nil : 100)
            world.run(until: 10_000)
            return (world.starts, world.labels)
        }
        for partition in 0..<4 {
            #expect(labels.filter { $0.hasPrefix("\(partition).") } == (0..<10).map { "\(partition).\($0)" })
            #expect((4...6).contains(labels.prefix(20).count { $0.hasPrefix("\(partition).") }), "\(labels)")
        }
        #expect((3899...4300).contains(try #require(starts.last)))
    }

    @Test(arguments: [Rule.limit, .namedLimit]) func thoseOfTwoWorkersShareALimit(rule: Rule) async throws {
        let labels = try await VirtualClock.onThread {
            let world = try Self.world(rule, slots: 4)
            world.crash()
            for names: Set in [["p.0", "p.1"], ["p.2", "p.3"]] { try world.addWorker(only: names) }
            Self.send(50, to: world, milliseconds: 130)
            world.run(until: 14_000)
            return world.labels
        }
        #expect((25...75).contains(labels.prefix(100).count { $0 < "2" }), "\(labels)")
    }

    @Test func aBacklogInAnotherQueueTakesTurnsWithThem() async throws {
        let labels = try await VirtualClock.onThread {
            let world = try Self.world(.rate, slots: 1)
            for _ in 0..<20 { world.send(plain: PlainTask(work: 1)) }
            Self.send(5, to: world)
            world.run(until: 10_000)
            return world.labels
        }
        #expect(labels.count { $0 != "plain" } >= 8, "\(labels)")
    }

    @Test(arguments: Rule.allCases) func aBusySlotCausesNoBurst(rule: Rule) async throws {
        let starts = try await VirtualClock.onThread {
            let world = try Self.world(rule, slots: 1)
            Self.send(5, to: world, milliseconds: [.rate, .throttle].contains(rule) ? nil : 100)
            world.send(plain: PlainTask(work: 2))
            world.run(until: 10_000)
            return world.starts
        }
        #expect(starts.count == 20)
        #expect(zip(starts, starts.dropFirst()).allSatisfy { $1 - $0 >= 89 }, "\(starts)")
    }

    @Test(arguments: ["p.1", "p"]) func aPauseStopsOnlyThePartitionsThatItNames(queue: String) async throws {
        let (paused, resumed) = try await VirtualClock.onThread {
            let world = try Self.world(.rate, slots: 4, rate: "1/s")
            world.perform { try await FlowControl($0).pause(Pause(queue: queue)) }
            world.run(until: 2000)
            Self.send(2, to: world)
            world.run(until: 10_000)
            let paused = world.labels
            world.perform { celery in
                let flow = try FlowControl(celery)
                for pause in try await flow.pauses() { try await flow.resume(pause.id) }
            }
            world.run(until: 22_000)
            return (paused, world.labels)
        }
        #expect(Set(paused.map { $0.prefix(1) }) == (queue == "p" ? [] : ["0", "2", "3"]))
        #expect(resumed.count == 8)
    }
}
