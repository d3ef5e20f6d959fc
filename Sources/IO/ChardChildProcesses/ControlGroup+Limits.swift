import Glibc

/// The limits of a container or a systemd unit. A group is also bound by the limits of the groups above it.
extension ControlGroup {
    /// Counters of `memory.stat` for memory that the kernel cannot reclaim without swap. Files in a tmpfs are among
    /// the anonymous pages. The kubelet's working set also has the active page cache, which causes no kill.
    private static let unifiedUsage = [
        "active_anon", "inactive_anon", "unevictable", "slab_unreclaimable", "kernel_stack", "pagetables", "sock",
    ]
    private static let legacyUsage = ["total_active_anon", "total_inactive_anon", "total_unevictable"]

    /// The CPU quota in cores. Nil if there is none.
    package var cpuLimit: Double? {
        cpu.folders.compactMap { folder -> Double? in
            let files = cpu.isUnified ? ["cpu.max"] : ["cpu.cfs_quota_us", "cpu.cfs_period_us"]
            // Without a limit, the quota is `max` or -1.
            let words = files.flatMap { KernelFile.lines("\(folder)/\($0)") }.flatMap { $0.split(separator: " ") }
            guard words.count >= 2, let quota = Int(words[0]), let period = Int(words[1]), quota > 0, period > 0
            else { return nil }
            return Double(quota) / Double(period)
        }.min()
    }

    /// How many of `available` cores the CPU quota can keep busy. As in Go's runtime, a quota is rounded up and counts
    /// as at least two, so that one slow task does not block all others.
    package func cores(of available: Int) -> Int {
        cpuLimit.map { min(available, max(2, Int($0.rounded(.up)))) } ?? available
    }

    /// Bytes. Nil if there is no limit below the machine's memory.
    package var memoryLimit: Int? {
        // Version 1 also reports the limits of groups that a container cannot see, and a huge number for no limit.
        let limit = memory.isUnified ? lowest("memory.max") : statistics["hierarchical_memory_limit"]
        guard let limit, limit > 0, let machine = KernelFile.number("MemTotal:", in: root + "/proc/meminfo") else {
            return nil
        }
        return limit / 1024 < machine ? limit : nil
    }

    /// Whether the group swaps at its memory limit, instead of losing a process.
    package var canSwap: Bool {
        guard KernelFile.number("SwapTotal:", in: root + "/proc/meminfo") ?? 0 > 0 else { return false }
        if memory.isUnified { return lowest("memory.swap.max") != 0 }
        let statistics = statistics
        return memory.folders.first.flatMap { KernelFile.number(in: "\($0)/memory.swappiness") } != 0
            && statistics["hierarchical_memsw_limit"] != statistics["hierarchical_memory_limit"]
    }

    /// Whether the kernel kills all of the group's processes when memory runs out, instead of only the largest.
    package var isKilledAsWhole: Bool {
        memory.isUnified && memory.folders.contains { KernelFile.number(in: "\($0)/memory.oom.group") == 1 }
    }

    /// The bytes that count towards an out-of-memory kill. Only this group's, even if the limit is that of a group
    /// above it, because a neighbour's memory is no reason to stop a task.
    package var memoryUsage: Int? {
        // From one file: the difference of two would jump when the cache shrinks between the reads.
        let (statistics, names) = (statistics, memory.isUnified ? Self.unifiedUsage : Self.legacyUsage)
        guard statistics[names[0][...]] != nil else { return nil }
        return names.reduce(0) { $0 + (statistics[$1[...]] ?? 0) }
    }

    /// The bytes in tmpfs files and shared memory, which count as no process's own.
    package var sharedMemory: Int { statistics[memory.isUnified ? "shmem" : "total_shmem"] ?? 0 }

    /// The bytes of each process in the group, except this one, the `roots` and their descendants.
    package func processes(outside roots: [Int32]) -> [Int32: Int] {
        let all = memory.folders.first.map { KernelFile.lines("\($0)/cgroup.procs") }?.compactMap { Int32($0) } ?? []
        let others = Set(all).subtracting(ProcessTree.members(of: roots)).subtracting([getpid()])
        return Dictionary(uniqueKeysWithValues: others.map { ($0, ProcessTree.ownAnonymousBytes(of: $0)) })
    }

    var statistics: [Substring: Int] {
        var values: [Substring: Int] = [:]
        for line in memory.folders.first.map({ KernelFile.lines("\($0)/memory.stat") }) ?? [] {
            guard let space = line.utf8.firstIndex(of: UInt8(ascii: " ")) else { continue }
            values[line[..<space]] = Int(line[space...].dropFirst())
        }
        return values
    }

    private func lowest(_ file: String) -> Int? {
        memory.folders.compactMap { KernelFile.number(in: "\($0)/\(file)") }.min()
    }
}
