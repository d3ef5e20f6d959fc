import ChardChildProcesses
import ChardIO
import ChardPython
import ChardServices
import Logging
import Synchronization

extension WorkerCore {
    /// Resizes a pool that was sized to its container, as ``PoolGrowth`` decides, until anything else sets its size.
    func growPoolWithinLimits() async {
        guard let container = python?.pool.app.manifest.container, let first = container.concurrency,
            let last = container.celeryConcurrency, first < last
        else { return }
        let group = ControlGroup.own
        let cores = min(group.cpuLimit ?? .infinity, Double(ProcessLimits.allowedCPUs().count))
        var growth = PoolGrowth(
            range: first...last,
            // Without a CPU limit, the group's CPU time may be that of the whole machine.
            cores: cores < Double(last) ? cores : .infinity,
            memoryLimit: group.memoryLimit,
            appSize: container.appSize ?? 0
        )
        let countKills = { self.memoryKills.load(ordering: .relaxed) + (group.outOfMemoryKills ?? 0) }
        var kills = countKills()
        while (try? await Task.sleep(for: .milliseconds(250))) != nil, !shutdown.hasBegun {
            let size = growth.size
            guard pool.size == size, pool.autoscale == nil else { return }
            let count = countKills()
            if count > kills { growth.ranOutOfMemory(at: .now) }
            kills = count
            if growth.size < size {
                logger.warning("lowering the concurrency to \(growth.size), because the container ran out of memory")
            } else {
                let running = pool.runners.counts.running
                let (memory, cpuSeconds) = running > 0 ? (group.memoryUsage ?? 0, group.cpuSeconds ?? 0) : (0, 0)
                growth.sample(running: running, memory: memory, cpuSeconds: cpuSeconds, at: .now)
                guard growth.size > size else { continue }
                logger.notice("raising the concurrency to \(growth.size): all children are busy, and more of them fit")
            }
            pool.resize(to: growth.size)
        }
    }
}
