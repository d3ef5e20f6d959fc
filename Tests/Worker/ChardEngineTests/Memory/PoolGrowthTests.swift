import ChardIO
import Testing

@testable import ChardEngine

/// The container has 2 cores and 1100 MiB. The app takes 80 MiB, so the pool plans with 800.
struct PoolGrowthTests {
    /// Runs tasks for a minute, each of which needs `load` cores and `memory` MiB.
    private func pool(tasks: Int = .max, load: Double, memory: Int) -> PoolGrowth {
        var growth = PoolGrowth(range: 2...64, cores: 2, memoryLimit: 1100 << 20, appSize: 80 << 20)
        run(&growth, 0..<60, tasks: tasks, load: load, memory: memory)
        return growth
    }

    private func time(_ second: Int64) -> MonotonicTime { MonotonicTime(nanoseconds: second * 1_000_000_000) }

    private func run(_ growth: inout PoolGrowth, _ span: Range<Int64>, tasks: Int = .max, load: Double = 0, memory: Int)
    {
        var cpuSeconds = 0.0
        for second in span {
            let running = min(tasks, growth.size)
            cpuSeconds += min(2, Double(running) * load)
            let now = time(second)
            growth.sample(running: running, memory: (80 + running * memory) << 20, cpuSeconds: cpuSeconds, at: now)
        }
    }

    @Test func smallTasksThatWaitGetCelerysNumberOfChildren() {
        #expect(pool(load: 0, memory: 5).size == 64)
    }

    @Test func eachLimitEndsTheGrowth() {
        #expect(pool(load: 1, memory: 5).size == 2 && pool(load: 0.125, memory: 5).size == 12)
        #expect(pool(load: 0, memory: 90).size == 8 && pool(load: 0, memory: 500).size == 2)
    }

    @Test func aPoolWithAnIdleChildDoesNotGrow() {
        #expect(pool(tasks: 1, load: 0, memory: 5).size == 2 && pool(tasks: 5, load: 0, memory: 5).size == 8)
    }

    @Test func eachKillForMemoryShrinksThePoolDownToItsFirstSize() {
        var growth = pool(load: 0, memory: 90)
        let sizes = (0..<5).map { _ in
            growth.ranOutOfMemory(at: time(60))
            return growth.size
        }
        #expect(sizes == [6, 4, 3, 2, 2])
    }

    @Test(arguments: [0, 4]) func thePoolGrowsWhenLargeTasksAreFollowedBySmallOnes(kills: Int) {
        var growth = pool(load: 0, memory: kills > 0 ? 90 : 500)
        for _ in 0..<kills { growth.ranOutOfMemory(at: time(60)) }
        #expect(growth.size == 2)
        run(&growth, 60..<68, memory: 5)
        #expect(growth.size == 8)
    }

    @Test func repeatedKillsDelayTheGrowthUntilAnHourHasPassedWithoutOne() {
        var growth = pool(load: 0, memory: 90)
        var now: Int64 = 60
        func secondsUntilGrowth() -> Int64 {
            growth.ranOutOfMemory(at: time(now))
            let (start, size) = (now, growth.size)
            while growth.size == size, now < start + 1000 {
                now += 1
                run(&growth, now..<now + 1, memory: 90)
            }
            return now - start
        }
        #expect((0..<8).map { _ in secondsUntilGrowth() } == [4, 33, 63, 123, 243, 483, 603, 603])
        now += 3600
        #expect(secondsUntilGrowth() == 4)
    }
}
