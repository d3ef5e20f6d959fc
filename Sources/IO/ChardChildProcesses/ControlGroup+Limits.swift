import Glibc

/// The limits of a container or a systemd unit. A group is also bound by the limits of the groups above it.
extension ControlGroup {
    /// The counters in `memory.stat` for memory that the kernel cannot reclaim without swap.
    ///
    /// Files in a tmpfs are among the anonymous pages. Unlike the kubelet's working set, this leaves out the active
    /// page cache, which never causes a kill.
    private static let unifiedUsage = [
        "active_anon", "inactive_anon", "unevictable", "slab_unreclaimable", "kernel_stack", "pagetables", "sock",
    ]
    private static let legacyUsage = ["total_active_anon", "total_inactive_anon", "total_unevictable"]

    /// The CPU quota in cores, or nil if there is none.
    package var cpuLimit: Double? { cpu.folders.compactMap(cpuQuota(in:)).min() }

    private func cpuQuota(in folder: String) -> Double? {
        let files = cpu.isUnified ? ["cpu.max"] : ["cpu.cfs_quota_us", "cpu.cfs_period_us"]
        let words = files.flatMap { KernelFile.lines("\(folder)/\($0)") }.flatMap { $0.split(separator: " ") }
        // Without a limit, the quota is `max` or -1.
        guard words.count >= 2, let quota = Int(words[0]), let period = Int(words[1]), quota > 0, period > 0
        else { return nil }
        return Double(quota) / Double(period)
    }

    /// How many of `available` cores the CPU quota can keep busy. As in Go's runtime, a quota is rounded up and counts
    /// as at least two, so that one slow task does not block all others.
    package func cores(of available: Int) -> Int {
        guard let cpuLimit else { return available }
        return min(available, max(2, Int(cpuLimit.rounded(.up))))
    }

    /// The memory limit in bytes, or nil if there is no limit below the machine's memory.
    package var memoryLimit: Int? {
        // Version 1 also reports the limits of groups that a container cannot see, and a huge number for no limit.
        let limit = memory.isUnified ? lowestValue("memory.max") : statistics["hierarchical_memory_limit"]
        guard let limit, limit > 0, let machineKiB = KernelFile.number("MemTotal:", in: root + "/proc/meminfo") else {
            return nil
        }
        return limit / 1024 < machineKiB ? limit : nil
    }

    /// Whether the group swaps at its memory limit, instead of losing a process.
    package var canSwap: Bool {
        guard let swapKiB = KernelFile.number("SwapTotal:", in: root + "/proc/meminfo"), swapKiB > 0 else {
            return false
        }
        if memory.isUnified { return lowestValue("memory.swap.max") != 0 }

        let statistics = statistics
        let swappiness = memory.folders.first.flatMap { KernelFile.number(in: "\($0)/memory.swappiness") }
        return swappiness != 0 && statistics["hierarchical_memsw_limit"] != statistics["hierarchical_memory_limit"]
    }

    /// Whether the kernel kills all of the group's processes when memory runs out, instead of only the largest.
    package var isKilledAsWhole: Bool {
        memory.isUnified && memory.folders.contains { KernelFile.number(in: "\($0)/memory.oom.group") == 1 }
    }

    /// The bytes that count towards an out-of-memory kill.
    ///
    /// Only this group's memory is counted, even if the limit belongs to a group above it, because a neighbour's memory
    /// is no reason to stop a task.
    package var memoryUsage: Int? {
        // All counters come from one file. A difference of two files would jump if the cache shrank between the reads.
        let statistics = statistics
        let names = memory.isUnified ? Self.unifiedUsage : Self.legacyUsage
        guard statistics[Substring(names[0])] != nil else { return nil }
        return names.reduce(0) { total, name in total + statistics[Substring(name), default: 0] }
    }

    /// The bytes in tmpfs files and shared memory, which are not attributed to any process.
    package var sharedMemory: Int { statistics[memory.isUnified ? "shmem" : "total_shmem"] ?? 0 }

    /// The bytes of each process in the group, except this one, the `roots` and their descendants.
    package func processes(outside roots: [Int32]) -> [Int32: Int] {
        guard let folder = memory.folders.first else { return [:] }
        let all = KernelFile.lines("\(folder)/cgroup.procs").compactMap { Int32($0) }
        let others = Set(all).subtracting(ProcessTree.members(of: roots)).subtracting([getpid()])
        return Dictionary(uniqueKeysWithValues: others.map { ($0, ProcessTree.ownAnonymousBytes(of: $0)) })
    }

    /// The counters in `memory.stat`, by name.
    var statistics: [Substring: Int] {
        var values: [Substring: Int] = [:]
        for line in memory.folders.first.map({ KernelFile.lines("\($0)/memory.stat") }) ?? [] {
            guard let space = line.utf8.firstIndex(of: UInt8(ascii: " ")) else { continue }
            values[line[..<space]] = Int(line[space...].dropFirst())
        }
        return values
    }

    /// The lowest number in a memory controller's file, among this group and those above it.
    private func lowestValue(_ file: String) -> Int? {
        memory.folders.compactMap { KernelFile.number(in: "\($0)/\(file)") }.min()
    }
}
