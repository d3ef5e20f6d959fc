import CeleryProtocol
import ChardEngine
import ChardTestClock
import Testing

@testable import ChardSettings

/// The order of due tasks, and their share of a limit. Times are milliseconds.
struct DueOrderTests {
    enum Limit: CaseIterable {
        case rate
        case rateWithConcurrency
        case throttle
        case concurrencyWithFairness
    }

    /// The tasks are sent in another order than that of their ETAs, and keep the only slot busy.
    @Test(arguments: [300, 1900, 5000], [false, true])
    func dueTasksStartInTheOrderOfTheirETAs(delay: Int, hasLimit: Bool) async throws {
        let count = 60
        let labels = try await VirtualClock.onThread {
            let world = try TimedWorld(slots: 1) { task, _ in
                if hasLimit { task.flow.concurrency = .on(ConcurrencyLimit(5)) }
            }
            for number in 0..<count {
                let position = number * 37 % count
                var options = SendOptions()
                options.countdown = .milliseconds(delay + position)
                world.send(TimedTask(x: .string("\(position)"), milliseconds: 5), options)
            }
            world.run(until: 10_000)
            return world.labels
        }
        #expect(labels == (0..<count).map { "\($0)" })
    }

    @Test(arguments: Limit.allCases) func endlessRetriesLeaveNewCallsAShareOfTheirLimit(limit: Limit) async throws {
        let rate = "1/s"
        let labels = try await VirtualClock.onThread {
            let world = try TimedWorld(slots: 4) { task, _ in
                switch limit {
                case .rate: task.rateLimit = RateLimit(rate).map { .on($0) }
                case .rateWithConcurrency:
                    task.rateLimit = RateLimit(rate).map { .on($0) }
                    task.flow.concurrency = .on(ConcurrencyLimit(2))
                case .throttle: task.flow.throttle = .on(Throttle("1/s"))
                case .concurrencyWithFairness:
                    task.flow.concurrency = .on(ConcurrencyLimit(1))
                    task.flow.fair = .on(Fairness(key: "work"))
                }
            }
            for _ in 0..<20 { world.send(TimedTask(retries: 100, x: "broken", milliseconds: 900)) }
            world.run(until: 45_000)
            let before = world.labels.count
            for _ in 0..<3 { world.send(TimedTask(x: "new", milliseconds: 900)) }
            world.run(until: 75_000)
            return Array(world.labels.dropFirst(before))
        }
        let isOneLine = limit == .rateWithConcurrency
        #expect(labels.prefix(isOneLine ? 24 : 7).count { $0 == "new" } == 3)
        #expect(labels.prefix(7).contains("broken"))
    }

    @Test func aLostConnectionEndsTheWaitsInMemory() async throws {
        let (wasIdle, isIdle) = try await VirtualClock.onThread {
            let world = try TimedWorld()
            var options = SendOptions()
            options.countdown = .seconds(1)
            world.send(TimedTask(), options)
            let wasIdle = world.engine.isIdle
            world.engine.connectionLost()
            return (wasIdle, world.engine.isIdle)
        }
        #expect(!wasIdle && isIdle)
    }
}
