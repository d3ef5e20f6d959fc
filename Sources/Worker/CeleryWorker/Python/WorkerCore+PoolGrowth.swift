import ChardChildProcesses
import ChardIO
import ChardPython
import ChardServices
import Logging
import Synchronization

extension WorkerCore {
    /// Resizes a pool that was sized to a memory limit, as ``PoolGrowth`` decides, until anything else sets its size.
    func growPoolWithinLimits() async {
        guard let python = python?.pool else { return }
        let container = python.app.manifest.container
        guard let initialSize = container.concurrency, let maxSize = container.celeryConcurrency, initialSize < maxSize
        else { return }

        let group = ControlGroup.own
        let appSize = container.appSize ?? 0
        let limits = { PoolGrowth.Limits(memory: group.memoryLimit, fixedMemory: appSize + group.sharedMemory) }
        var growth = PoolGrowth(range: initialSize...maxSize)
        var kills = group.outOfMemoryKills
        var isKillUnexplained = false

        while (try? await Task.sleep(for: .milliseconds(250))) != nil, !shutdown.hasBegun {
            let size = growth.size
            guard pool.size == size, pool.autoscale == nil else { return }

            // If no child's exit has explained a kill by the next iteration, the kernel has killed a task's subprocess.
            let peak = python.takePeakOfMemoryKills() ?? (isKillUnexplained ? 0 : nil)
            isKillUnexplained = exchange(&kills, with: group.outOfMemoryKills) != kills && peak == nil
            if let peak {
                growth.ranOutOfMemory(growth: peak - appSize, within: limits(), at: .now)
            } else if pool.runners.counts.running < size {
                growth.hasIdleChild()
            } else if size < maxSize {
                growth.isBusy(used: group.memoryUsage ?? 0, within: limits(), at: .now)
            }
            if growth.size != size { resizePool(from: size, to: growth.size) }
        }
    }

    private func resizePool(from oldSize: Int, to newSize: Int) {
        if newSize < oldSize {
            logger.warning("lowering the concurrency to \(newSize), because the container ran out of memory")
        } else {
            logger.notice("raising the concurrency to \(newSize): all children are busy, and more of them fit")
        }
        pool.resize(to: newSize)
    }
}
