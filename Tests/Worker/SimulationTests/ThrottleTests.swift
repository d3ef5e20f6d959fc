import CeleryProtocol
import ChardEngine
import ChardTestClock
import Testing

@testable import ChardSettings

/// When throttled tasks start. Times are milliseconds.
struct ThrottleTests {
    private static func world(_ throttle: Throttle, slots: Int? = nil) throws -> TimedWorld {
        try TimedWorld(slots: slots) { task, _ in task.flow.throttle = .on(throttle) }
    }

    private static func options(id: String) -> SendOptions {
        var options = SendOptions()
        options.id = id
        return options
    }

    @Test func allRatesHoldOverWorkersThatComeAndDie() async throws {
        let starts = try await VirtualClock.onThread {
            let world = try Self.world(Throttle("5/s", "20/10s"))
            try world.addWorker()
            for _ in 0..<60 { world.send() }
            world.run(until: 2500)
            try world.addWorker()
            world.crash()
            world.run(until: 24_000)
            return world.starts
        }
        #expect(starts.count == 60)
        #expect(zip(starts, starts.dropFirst(5)).allSatisfy { $1 - $0 > 1000 })
        #expect(zip(starts, starts.dropFirst(20)).allSatisfy { $1 - $0 > 10_000 })
    }

    @Test func aThrottledKeyDelaysNoOther() async throws {
        let (starts, labels) = try await VirtualClock.onThread {
            let world = try Self.world(Throttle("1/h", key: "x"), slots: 1)
            for name in Array(repeating: "big", count: 50) + ["small"] { world.send(TimedTask(x: .string(name))) }
            world.run(until: 3_602_000)
            return (world.starts, world.labels)
        }
        #expect(labels == ["big", "small", "big"])
        #expect(starts == [0, 0, 3_601_000])
    }

    @Test(arguments: [1, 3]) func cheapTasksDoNotPassACostlyOneForEver(workers: Int) async throws {
        let costs = [3, 3, 3, 3, 10] + Array(repeating: 1, count: 40)
        let (starts, labels) = try await VirtualClock.onThread {
            let world = try Self.world(Throttle("10/10s", cost: .argument("cost")))
            for _ in 1..<workers { try world.addWorker() }
            for cost in costs { world.send(TimedTask(x: .string("\(cost)"), cost: .int(cost))) }
            world.run(until: 100_000)
            return (world.starts, world.labels)
        }
        #expect(labels.count == costs.count)
        #expect(starts[try #require(labels.firstIndex(of: "10"))] < 31_000)
        for end in starts {
            #expect(
                zip(starts, labels).filter { (end - 10_000...end).contains($0.0) }.reduce(0) { $0 + (Int($1.1) ?? 0) }
                    <= 10
            )
        }
    }

    @Test(arguments: [CeleryValue.int(11), .double(10.5), .int(-1), .string("many"), .double(1e300), .null])
    func aCostThatCanNeverFitFailsAtOnce(cost: CeleryValue) async throws {
        let (state, count) = try await VirtualClock.onThread {
            let world = try Self.world(Throttle("10/h", "100/d", cost: .argument("cost")))
            for _ in 0..<5 { world.send(TimedTask(cost: 10)) }
            world.send(TimedTask(cost: cost), Self.options(id: "wrong"))
            return (world.state(of: "wrong"), world.starts.count)
        }
        #expect(state == .failure && count == 1)
    }

    @Test func throttledPausesItsKeyAndUsesNoRetry() async throws {
        let (starts, labels, state) = try await VirtualClock.onThread {
            let world = try TimedWorld { task, _ in
                task.flow.throttle = .on(Throttle(key: "x"))
                task.retry.maxRetries = .on(1)
            }
            world.send(TimedTask(retries: 1, x: "a", throttledFor: 30), Self.options(id: "first"))
            world.run(until: 1000)
            for name in ["a", "b"] { world.send(TimedTask(x: .string(name))) }
            world.run(until: 40_000)
            return (world.starts, world.labels, world.state(of: "first"))
        }
        #expect(labels == ["a", "b", "a", "a", "a"])
        #expect(starts == [0, 1000, 30_000, 30_000, 31_000])
        #expect(state == .success)
    }

    @Test func aChangedRateAppliesWithinASecond() async throws {
        let starts = try await VirtualClock.onThread {
            let world = try Self.world(Throttle("1/h", name: "crm"))
            for _ in 0..<5 { world.send() }
            world.run(until: 100_500)
            // Another task's rule, with the same name.
            world.perform { try await FlowControl($0).set("other", to: "throttle: {name: crm, rate: 3/h}") }
            world.run(until: 200_000)
            return world.starts
        }
        #expect(starts == [0, 101_000, 101_000])
    }

    @Test func aFullLimitWastesNoBudget() async throws {
        let starts = try await VirtualClock.onThread {
            let world = try TimedWorld { task, _ in
                task.flow.throttle = .on(Throttle("4/m"))
                task.flow.concurrency = .on(ConcurrencyLimit(1, name: "crm"))
            }
            for _ in 0..<5 { world.send(TimedTask(work: 5)) }
            world.run(until: 70_000)
            return world.starts
        }
        #expect(starts.dropLast() == [0, 5000, 10_000, 15_000])
        #expect((61_000...62_200).contains(try #require(starts.last)))
    }
}
