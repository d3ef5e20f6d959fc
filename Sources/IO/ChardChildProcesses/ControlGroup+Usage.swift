/// What the group has used, for health checks and the autoscaler.
extension ControlGroup {
    /// The CPU time of all the group's processes, including those that have exited.
    package var cpuSeconds: Double? {
        guard let folder = cpuAccounting.folders.first else { return nil }
        if cpuAccounting.isUnified {
            return KernelFile.number("usage_usec", in: "\(folder)/cpu.stat").map { Double($0) / 1e6 }
        }
        return KernelFile.number(in: "\(folder)/cpuacct.usage").map { Double($0) / 1e9 }
    }

    /// The text of `cpu.pressure`, which only version 2 has.
    package var cpuPressure: String? { cpu.folders.first.flatMap { KernelFile.text("\($0)/cpu.pressure") } }

    /// The used memory in bytes, without the inactive page cache. Kubernetes and Docker report the same value.
    package var workingSet: Int? {
        let usageFile = memory.isUnified ? "memory.current" : "memory.usage_in_bytes"
        let cacheCounter: Substring = memory.isUnified ? "inactive_file" : "total_inactive_file"
        guard let folder = memory.folders.first, let used = KernelFile.number(in: "\(folder)/\(usageFile)") else {
            return nil
        }
        return max(0, used - statistics[cacheCounter, default: 0])
    }
}
