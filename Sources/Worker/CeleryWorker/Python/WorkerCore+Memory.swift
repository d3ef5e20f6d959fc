import ChardChildProcesses
import ChardIO
import ChardPython
import ChardServices
import Logging

/// Keeps a Python app below its container's memory limit, as the ``MemoryPolicy`` decides.
extension WorkerCore {
    /// Samples the container's memory until it is cancelled. Returns at once if the limit is left to the kernel.
    func guardMemory() async {
        guard let python = python?.pool else { return }
        let group = ControlGroup.own
        if let reason = python.whyMemoryIsUnguarded {
            guard let limit = group.memoryLimit else { return }
            return logger.notice("the memory guard is off for the limit of \(limit >> 20) MiB, because \(reason)")
        }

        var policy = MemoryPolicy(limit: .max)
        var nextLimitCheck = MonotonicTime.now
        var nextReport = MonotonicTime.now
        while (try? await Tick.sleep(atMost: policy.interval)) != nil {
            if MonotonicTime.now >= nextLimitCheck {
                // A running container can be resized.
                policy.limit = group.memoryLimit ?? .max
                nextLimitCheck = MonotonicTime.now.advanced(by: .milliseconds(500))
            }
            let used = group.memoryUsage ?? 0
            guard policy.isAboutToRunOut(used: used, at: .now) else { continue }
            if killChild(of: python, policy) { continue }

            guard MonotonicTime.now >= nextReport else { continue }
            reportMemory(outside: python, used: used, limit: policy.limit)
            nextReport = MonotonicTime.now.advanced(by: .seconds(60))
        }
    }

    /// Kills the child that the policy chooses. Returns false if no child has grown enough for that to help.
    private func killChild(of python: PythonPool, _ policy: MemoryPolicy) -> Bool {
        while let victim = policy.victim(among: python.measureChildren()) {
            if python.killForMemory(victim, limit: policy.limit) { return true }
        }
        return false
    }

    /// Logs what holds the memory, when it is not the pool's children.
    private func reportMemory(outside python: PythonPool, used: Int, limit: Int) {
        let group = ControlGroup.own
        let others = group.processes(outside: python.mainProcesses + python.processes)
        let largest = others.max { $0.value < $1.value }.map { " (the largest has pid \($0.key))" } ?? ""
        logger.error(
            """
            the container uses \(used >> 20) of its \(limit >> 20) MiB, and killing a Python child would not help: \
            tmpfs files and shared memory hold \(group.sharedMemory >> 20) MiB, and processes outside the pool \
            \(others.values.reduce(0, +) >> 20) MiB\(largest). Free that memory or raise the limit, or the kernel \
            will kill the container.
            """
        )
    }

    var memoryMetrics: [HealthMetric] {
        guard python != nil, let limit = ControlGroup.own.memoryLimit, let used = ControlGroup.own.memoryUsage
        else { return [] }
        return [
            HealthMetric("chard_worker_container_memory_bytes", "The container's memory, without cache", Double(used)),
            HealthMetric("chard_worker_container_memory_limit_bytes", "The container's memory limit", Double(limit)),
            HealthMetric("chard_worker_memory_paused", "Always 0; kept for existing dashboards", 0),
        ]
    }
}
