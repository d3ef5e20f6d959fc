import CeleryProtocol
import ChardChildProcesses
import ChardIO
import ChardPython
import ChardServices
import Logging
import OrderedCollections
import Synchronization

extension WorkerCore {
    /// Resizes a pool that was sized to its container, as ``PoolGrowth`` decides, until anything else sets its size.
    func growPoolWithinLimits() async {
        guard let python = python?.pool, case let container = python.app.manifest.container,
            let first = container.concurrency, let last = container.celeryConcurrency, first < last
        else { return }
        let (group, appSize) = (ControlGroup.own, container.appSize ?? 0)
        let limits = {
            let cores = min(group.cpuLimit ?? .infinity, Double(ProcessLimits.allowedCPUs().count))
            return PoolGrowth.Limits(
                // Without a CPU limit, the group's CPU time may be that of the whole machine.
                cores: cores < Double(last) ? cores : .infinity,
                memory: group.memoryLimit,
                fixedMemory: appSize + group.sharedMemory
            )
        }
        var growth = PoolGrowth(range: first...last)
        var (kills, isKillUnexplained) = (group.outOfMemoryKills, false)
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
                growth.isBusy(sampleLoad(of: group), within: limits(), at: .now)
            }
            if growth.size < size {
                logger.warning("lowering the concurrency to \(growth.size), because the container ran out of memory")
            } else if growth.size > size {
                logger.notice("raising the concurrency to \(growth.size): all children are busy, and more of them fit")
            }
            if growth.size != size { pool.resize(to: growth.size) }
        }
    }

    private func sampleLoad(of group: ControlGroup) -> PoolGrowth.Sample {
        PoolGrowth.Sample(
            memory: group.memoryUsage ?? 0,
            cpuSeconds: group.cpuSeconds ?? 0,
            started: StatsCommand.totals(self).values.reduce(0) { $0 + ($1.intValue ?? 0) },
            hasTimeLimit: runs.running.all.contains { ($0.hardTimeLimit ?? $0.softTimeLimit) != nil }
        )
    }
}
