import ChardIO
import Testing

@testable import ChardEngine

/// The container has 2 cores and 1100 MiB. The app takes 80 MiB, so the pool plans with 800.
struct PoolGrowthTests {
    /// Runs tasks for a minute, each of which needs `load` cores and `memory` MiB.
    private func pool(tasks: Int = .max, load: Double, memory: Int) -> PoolGrowth {
        var growth = PoolGrowth(range: 2...64, cores: 2, memoryLimit: 1100 << 20, appSize: 80 << 20)
        var cpuSeconds = 0.0
        for second: Int64 in 0..<60 {
            let running = min(tasks, growth.size)
            cpuSeconds += min(2, Double(running) * load)
            let now = MonotonicTime(nanoseconds: second * 1_000_000_000)
            growth.sample(running: running, memory: (80 + running * memory) << 20, cpuSeconds: cpuSeconds, at: now)
        }
        return growth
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
            growth.ranOutOfMemory()
            return growth.size
        }
        #expect(sizes == [6, 4, 3, 2, 2])
    }
}
