import ChardChildProcesses
import ChardIO
import ChardPython
import ChardServices
import Logging
import Synchronization

extension WorkerCore {
    /// Resizes a pool that was sized to a memory limit, as ``PoolGrowth`` decides, until anything else sets its size.
    func growPoolWithinLimits() async {
        guard let python = python?.pool, case let container = python.app.manifest.container,
            let first = container.concurrency, let last = container.celeryConcurrency, first < last
        else { return }
        let group = ControlGroup.own
        let appSize = container.appSize ?? 0
        let limits = { PoolGrowth.Limits(memory: group.memoryLimit, fixedMemory: appSize + group.sharedMemory) }
        var growth = PoolGrowth(range: first...last)
        var kills = group.outOfMemoryKills
        var isKillUnexplained = false
        while (try? await Task.sleep(for: .milliseconds(250))) != nil, !shutdown.hasBegun {
            let size = growth.size
            guard pool.size == size, pool.autoscale == nil else { return }
            // If no child's exit has explained a kill by the next turn, it has hit a task's subprocess.
            let peak = python.takePeakOfMemoryKills() ?? (isKillUnexplained ? 0 : nil)
            isKillUnexplained = exchange(&kills, with: group.outOfMemoryKills) != kills && peak == nil
            if let peak {
                growth.ranOutOfMemory(growth: peak - appSize, within: limits(), at: .now)
            } else if pool.runners.counts.running < size {
                growth.hasIdleChild()
            } else if size < last {
                growth.isBusy(used: group.memoryUsage ?? 0, within: limits(), at: .now)
            }
            if growth.size < size {
                logger.warning("lowering the concurrency to \(growth.size), because the container ran out of memory")
            } else if growth.size > size {
                logger.notice("raising the concurrency to \(growth.size): all children are busy, and more of them fit")
            }
            if growth.size != size { pool.resize(to: growth.size) }
        }
    }
}
