import ChardChildProcesses
import ChardIO
import ChardPython
import ChardServices
import Logging
import Synchronization

/// Notices the kernel's kills for lack of memory, whether they hit a child of the pool or a task's subprocess.
private struct MemoryKillDetector {
    /// The container's count of kills at the last check, or nil if it could not be read.
    private var killCount: Int?
    /// Whether the last check has found a kill that no child's exit explained.
    private var hasUnexplainedKill = false

    init(killCount: Int?) {
        self.killCount = killCount
    }

    /// Returns the peak memory of a process that was killed, or nil if none was. A subprocess's peak is not known, and
    /// counts as 0.
    ///
    /// - Parameter childPeak: The peak of the children that were killed since the last check, if any were.
    mutating func check(childPeak: Int?, killCount newCount: Int?) -> Int? {
        // A child's exit may be reported one check after its kill. If none follows, a subprocess was killed.
        let peak = childPeak ?? (hasUnexplainedKill ? 0 : nil)
        hasUnexplainedKill = newCount != killCount && peak == nil
        killCount = newCount
        return peak
    }
}

extension WorkerCore {
    private static let poolGrowthInterval = Duration.milliseconds(250)

    /// Resizes a pool that was sized to a memory limit, as ``PoolGrowth`` decides, until anything else sets its size.
    func growPoolWithinLimits() async {
        guard let python = python?.pool else { return }
        let container = python.app.manifest.container
        guard let initialSize = container.concurrency, let maxSize = container.celeryConcurrency else { return }
        guard initialSize < maxSize else { return }

        let group = ControlGroup.own
        let appSize = container.appSize ?? 0
        let limits = { PoolGrowth.Limits(memory: group.memoryLimit, fixedMemory: appSize + group.sharedMemory) }
        var growth = PoolGrowth(range: initialSize...maxSize)
        var kills = MemoryKillDetector(killCount: group.outOfMemoryKills)

        while (try? await Task.sleep(for: Self.poolGrowthInterval)) != nil, !shutdown.hasBegun {
            let size = growth.size
            guard pool.size == size, pool.autoscale == nil else { return }

            if let peak = kills.check(childPeak: python.takePeakOfMemoryKills(), killCount: group.outOfMemoryKills) {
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
