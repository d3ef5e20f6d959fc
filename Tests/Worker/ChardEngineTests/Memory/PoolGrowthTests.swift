import ChardIO
import Testing

@testable import ChardEngine

struct PoolGrowthTests {
    /// It has 1080 MiB. The app takes 80 MiB, so the pool plans with 800.
    private struct Container {
        var growth = PoolGrowth(range: 2...64)
        var limits = PoolGrowth.Limits(memory: 1080 << 20, fixedMemory: 80 << 20)
        var second: Int64 = 0

        var now: MonotonicTime { MonotonicTime(nanoseconds: second * 1_000_000_000) }

        /// Runs tasks that each need `memory` MiB, and returns the pool's size.
        @discardableResult
        mutating func run(for seconds: Int = 60, tasks: Int = .max, memory: Int) -> Int {
            for _ in 0..<seconds {
                let running = min(tasks, growth.size)
                second += 1
                if running < growth.size {
                    growth.hasIdleChild()
                } else {
                    growth.isBusy(used: limits.fixedMemory + running * memory << 20, within: limits, at: now)
                }
            }
            return growth.size
        }

        @discardableResult mutating func kill(at memory: Int = 200) -> Int {
            growth.ranOutOfMemory(growth: memory << 20, within: limits, at: now)
            return growth.size
        }
    }

    private func size(after seconds: Int = 60, tasks: Int = .max, memory: Int) -> Int {
        var container = Container()
        return container.run(for: seconds, tasks: tasks, memory: memory)
    }

    @Test func smallTasksGetCelerysNumberOfChildrenInOneStep() {
        #expect(size(after: 3, memory: 5) == 2 && size(after: 4, memory: 5) == 64)
    }

    @Test func theMemoryLimitEndsTheGrowth() {
        #expect(size(memory: 90) == 8 && size(memory: 500) == 2)
    }

    @Test func aPoolWithAnIdleChildDoesNotGrow() {
        #expect(size(tasks: 1, memory: 5) == 2)
    }

    @Test func shortBurstsAddUp() {
        var container = Container()
        for _ in 0..<3 {
            container.run(for: 2, tasks: 8, memory: 50)
            container.run(for: 10, tasks: 0, memory: 50)
        }
        #expect(container.growth.size == 16)
    }

    @Test func aLargeSharedModelLeavesRoomForSmallTasks() {
        var container = Container()
        container.limits.fixedMemory = 880 << 20
        #expect(container.run(memory: 10) == 16)
    }

    @Test func thePoolFollowsARaisedLimit() {
        var container = Container()
        #expect(container.run(memory: 400) == 2)
        container.limits.memory = 5080 << 20
        #expect(container.run(memory: 400) == 10)
    }

    @Test func eachKillForMemoryShrinksThePoolDownToItsFirstSize() {
        var container = Container()
        container.run(memory: 90)
        let sizes = (0..<5).map { _ in container.kill() }
        #expect(sizes == [6, 4, 3, 2, 2])
    }

    @Test func aTaskThatIsTooLargeForAnyPoolDoesNotShrinkIt() {
        var container = Container()
        container.run(memory: 90)
        #expect(container.kill(at: 600) == 8)
    }

    @Test(arguments: [0, 4]) func thePoolGrowsWhenLargeTasksAreFollowedBySmallOnes(kills: Int) {
        var container = Container()
        container.run(memory: kills > 0 ? 90 : 500)
        for _ in 0..<kills { container.kill() }
        #expect(container.growth.size == 2)
        #expect(container.run(for: 8, memory: 5) == 64)
    }

    @Test func repeatedKillsDelayTheGrowthUntilAnHourHasPassedWithoutOne() {
        var container = Container()
        container.run(memory: 90)
        func secondsUntilGrowth() -> Int? {
            let size = container.kill()
            return (1...1000).first { _ in container.run(for: 1, memory: 90) > size }
        }
        let delays = (0..<8).map { _ in secondsUntilGrowth() }
        #expect(delays == [4, 33, 63, 123, 243, 483, 603, 603])
        container.second += 3600
        #expect(secondsUntilGrowth() == 4)
    }
}
