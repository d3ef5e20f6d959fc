import ChardIO
import Testing

@testable import ChardEngine

struct PoolGrowthTests {
    /// It has 2 cores and 1080 MiB. The app takes 80 MiB, so the pool plans with 800.
    private struct Container {
        var growth = PoolGrowth(range: 2...64)
        var limits = PoolGrowth.Limits(cores: 2, memory: 1080 << 20, fixedMemory: 80 << 20)
        var sample = PoolGrowth.Sample(memory: 0, cpuSeconds: 0, started: 0, hasTimeLimit: false)
        var second: Int64 = 0

        var now: MonotonicTime { MonotonicTime(nanoseconds: second * 1_000_000_000) }

        /// Runs tasks that each need `load` cores and `memory` MiB, and returns the pool's size.
        @discardableResult
        mutating func run(
            for seconds: Int = 60,
            tasks: Int = .max,
            load: Double = 0,
            memory: Int,
            end: Bool = true
        ) -> Int {
            for _ in 0..<seconds {
                let running = min(tasks, growth.size)
                second += 1
                sample.memory = limits.fixedMemory + running * memory << 20
                sample.cpuSeconds += min(limits.cores, Double(running) * load)
                if end { sample.started += running }
                if running < growth.size {
                    growth.hasIdleChild()
                } else {
                    growth.isBusy(sample, within: limits, at: now)
                }
            }
            return growth.size
        }

        @discardableResult mutating func kill(at memory: Int = 200) -> Int {
            growth.ranOutOfMemory(growth: memory << 20, within: limits, at: now)
            return growth.size
        }
    }

    private func size(tasks: Int = .max, load: Double, memory: Int) -> Int {
        var container = Container()
        return container.run(tasks: tasks, load: load, memory: memory)
    }

    @Test func smallTasksThatWaitGetCelerysNumberOfChildren() {
        #expect(size(load: 0, memory: 5) == 64)
    }

    @Test func eachLimitEndsTheGrowth() {
        #expect(size(load: 1, memory: 5) == 2 && size(load: 0.125, memory: 5) == 12)
        #expect(size(load: 0, memory: 90) == 8 && size(load: 0, memory: 500) == 2)
    }

    @Test func aPoolWithAnIdleChildDoesNotGrow() {
        #expect(size(tasks: 1, load: 0, memory: 5) == 2 && size(tasks: 5, load: 0, memory: 5) == 8)
    }

    @Test func shortBurstsAddUp() {
        var container = Container()
        for _ in 0..<9 {
            container.run(for: 2, tasks: 8, memory: 5)
            container.run(for: 10, tasks: 0, memory: 5)
        }
        #expect(container.growth.size == 16)
    }

    @Test func aLargeSharedModelLeavesRoomForSmallTasks() {
        var container = Container()
        container.limits.fixedMemory = 880 << 20
        #expect(container.run(memory: 10) == 16)
    }

    @Test func thePoolFollowsRaisedLimits() {
        var container = Container()
        #expect(container.run(load: 1, memory: 400) == 2)
        (container.limits.cores, container.limits.memory) = (10, 5080 << 20)
        #expect(container.run(load: 1, memory: 400) == 8)
    }

    @Test(arguments: [false, true]) func longTasksLeaveAChildFreeUnlessTheyHaveATimeLimit(hasTimeLimit: Bool) {
        var container = Container()
        container.sample.hasTimeLimit = hasTimeLimit
        #expect(container.run(tasks: 3, load: 1, memory: 5, end: false) == (hasTimeLimit ? 2 : 4))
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
        #expect(container.run(for: 8, memory: 5) == 8)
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
