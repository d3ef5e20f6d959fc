import ChardChildProcesses
import ChardIO
import ChardPython
import ChardServices
import Logging

/// Keeps a Python app below its container's memory limit, as the ``MemoryPolicy`` decides.
extension WorkerCore {
    /// How often the memory limit is read again, because a running container can be resized.
    private static let memoryLimitCheckInterval = Duration.milliseconds(500)
    /// How often memory that no child holds is logged at most.
    private static let memoryReportInterval = Duration.seconds(60)

    /// Samples the container's memory until it is cancelled. Returns at once if the limit is left to the kernel.
    func guardMemory() async {
        guard let python = python?.pool else { return }
        let group = ControlGroup.own
        if let reason = python.whyMemoryIsUnguarded {
            guard let limit = group.memoryLimit else { return }
            return logger.notice("the memory guard is off for the limit of \(limit.mebibytes) MiB, because \(reason)")
        }

        var policy = MemoryPolicy(limit: .max)
        var nextLimitCheck = MonotonicTime.now
        var nextReport = MonotonicTime.now
        while (try? await Tick.sleep(atMost: policy.interval)) != nil {
            if MonotonicTime.now >= nextLimitCheck {
                policy.limit = group.memoryLimit ?? .max
                nextLimitCheck = MonotonicTime.now.advanced(by: Self.memoryLimitCheckInterval)
            }
            let used = group.memoryUsage ?? 0
            guard policy.isAboutToRunOut(used: used, at: .now) else { continue }
            if killChild(of: python, policy: policy) { continue }

            guard MonotonicTime.now >= nextReport else { continue }
            reportMemory(outside: python, used: used, limit: policy.limit)
            nextReport = MonotonicTime.now.advanced(by: Self.memoryReportInterval)
        }
    }

    /// Kills the child that the policy chooses. Returns false if no child has grown enough for that to help.
    private func killChild(of python: PythonPool, policy: MemoryPolicy) -> Bool {
        while let victim = policy.victim(among: python.measureChildren()) {
            if python.killForMemory(victim, limit: policy.limit) { return true }
        }
        return false
    }

    /// Logs what holds the memory, when it is not the pool's children.
    private func reportMemory(outside python: PythonPool, used: Int, limit: Int) {
        let group = ControlGroup.own
        let others = group.processes(outside: python.mainProcesses + python.processes)
        let othersTotal = others.values.reduce(0, +)
        let largest = others.max { $0.value < $1.value }.map { " (the largest has pid \($0.key))" } ?? ""
        logger.error(
            """
            the container uses \(used.mebibytes) of its \(limit.mebibytes) MiB, and killing a Python child would not \
            help: tmpfs files and shared memory hold \(group.sharedMemory.mebibytes) MiB, and processes outside the \
            pool \(othersTotal.mebibytes) MiB\(largest). Free that memory or raise the limit, or the kernel will kill \
            the container.
            """
        )
    }

    var memoryMetrics: [HealthMetric] {
        guard python != nil else { return [] }
        guard let limit = ControlGroup.own.memoryLimit, let used = ControlGroup.own.memoryUsage else { return [] }
        return [
            HealthMetric("chard_worker_container_memory_bytes", "The container's memory, without cache", Double(used)),
            HealthMetric("chard_worker_container_memory_limit_bytes", "The container's memory limit", Double(limit)),
            HealthMetric("chard_worker_memory_paused", "Always 0; kept for existing dashboards", 0),
        ]
    }
}

extension Int {
    /// This number of bytes in whole MiB.
    fileprivate var mebibytes: Int { self >> 20 }
}
