/// What the group has used, for health checks and the autoscaler.
extension ControlGroup {
    /// The CPU time of all its processes, including those that have exited.
    package var cpuSeconds: Double? {
        guard let folder = cpuAccounting.folders.first else { return nil }
        return cpuAccounting.isUnified
            ? KernelFile.number("usage_usec", in: "\(folder)/cpu.stat").map { Double($0) / 1e6 }
            : KernelFile.number(in: "\(folder)/cpuacct.usage").map { Double($0) / 1e9 }
    }

    /// The text of `cpu.pressure`, which only version 2 has.
    package var cpuPressure: String? { cpu.folders.first.flatMap { KernelFile.text("\($0)/cpu.pressure") } }

    /// Bytes, without the inactive page cache. Kubernetes and Docker report the same figure.
    package var workingSet: Int? {
        let (file, cache) =
            memory.isUnified ? ("memory.current", "inactive_file") : ("memory.usage_in_bytes", "total_inactive_file")
        let used = memory.folders.first.flatMap { KernelFile.number(in: "\($0)/\(file)") }
        return used.map { max(0, $0 - (statistics[cache[...]] ?? 0)) }
    }
}
