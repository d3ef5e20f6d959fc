import Foundation
import Testing

@testable import ChardChildProcesses

struct ControlGroupLimitsTests {
    /// Paths are relative to /sys/fs/cgroup. The machine has 8 GiB.
    private func withGroup(
        _ membership: String,
        swap: Int = 0,
        _ files: [String: String],
        _ check: (ControlGroup) -> Void
    ) throws {
        let root = FileManager.default.temporaryDirectory.appending(path: UUID().uuidString)
        defer { try? FileManager.default.removeItem(at: root) }
        let machine = [
            ("proc/self/cgroup", membership), ("proc/meminfo", "MemTotal:   8388608 kB\nSwapTotal:   \(swap) kB"),
        ]
        for (path, text) in machine + files.map({ ("sys/fs/cgroup/\($0.key)", $0.value) }) {
            let file = root.appending(path: path)
            let folder = file.deletingLastPathComponent()
            try FileManager.default.createDirectory(at: folder, withIntermediateDirectories: true)
            try (text + "\n").write(to: file, atomically: false, encoding: .utf8)
        }
        check(ControlGroup(root: root.path))
    }

    @Test func version2TakesTheTightestLimitAboveItAndIgnoresThePageCache() throws {
        let files = [
            "pod/cpu.max": "250000 100000", "pod/memory.max": "5000", "pod/memory.stat": "active_anon 4000",
            "pod/app/cgroup.procs": "1", "pod/app/memory.events": "", "pod/app/memory.max": "9000",
            "pod/app/memory.stat":
                "active_anon 100\ninactive_anon 20\npagetables 3\nactive_file 900\nslab_reclaimable 700",
        ]
        try withGroup("0::/pod/app", files) { group in
            #expect(group.cpuLimit == 2.5 && group.cores(of: 64) == 3 && group.cores(of: 1) == 1)
            #expect(group.memoryLimit == 5000 && group.memoryUsage == 123)
        }
    }

    @Test func version1InAContainerThatSeesTheHostsPath() throws {
        let files = [
            "cpu/cpu.cfs_quota_us": "50000", "cpu/cpu.cfs_period_us": "100000", "memory/memory.oom_control": "",
            "memory/memory.stat":
                "hierarchical_memory_limit 5000\ntotal_active_anon 100\ntotal_inactive_anon 20\ntotal_active_file 900",
        ]
        try withGroup("4:memory:/docker/1a\n2:cpu,cpuacct:/docker/1a\n0::/", files) { group in
            #expect(group.cpuLimit == 0.5 && group.cores(of: 64) == 2)
            #expect(group.memoryLimit == 5000 && group.memoryUsage == 120)
        }
    }

    @Test(arguments: ["0::/", "4:memory:/\n2:cpu:/", "nonsense"])
    func unlimitedValuesAreNoLimits(membership: String) throws {
        let files = [
            "cgroup.procs": "1", "memory.events": "", "cpu.max": "max 100000", "memory.max": "max",
            "cpu/cpu.cfs_quota_us": "-1", "cpu/cpu.cfs_period_us": "100000", "memory/memory.oom_control": "",
            "memory/memory.stat": "hierarchical_memory_limit 9223372036854771712",
        ]
        try withGroup(membership, files) { group in
            #expect(group.cpuLimit == nil && group.cores(of: 64) == 64)
            #expect(group.memoryLimit == nil && group.memoryUsage == nil)
        }
    }

    @Test func usageIsThatOfTheOwnGroupInBothVersions() throws {
        let unified = [
            "cpu.stat": "usage_usec 9000000", "cpu.pressure": "host", "unit/cgroup.procs": "1",
            "unit/memory.events": "", "unit/cpu.stat": "usage_usec 1500000", "unit/cpu.pressure": "own",
            "unit/memory.current": "900", "unit/memory.stat": "inactive_file 200",
        ]
        try withGroup("0::/unit", unified) { group in
            #expect(group.cpuSeconds == 1.5 && group.cpuPressure == "own\n" && group.workingSet == 700)
        }
        let legacy = [
            "cpuacct/cpuacct.usage": "9000000000", "cpuacct/unit/cpuacct.usage": "1500000000",
            "memory/memory.usage_in_bytes": "9000", "memory/unit/memory.oom_control": "",
            "memory/unit/memory.usage_in_bytes": "900", "memory/unit/memory.stat": "total_inactive_file 200",
        ]
        try withGroup("4:memory:/unit\n2:cpu,cpuacct:/unit", legacy) { group in
            #expect(group.cpuSeconds == 1.5 && group.cpuPressure == nil && group.workingSet == 700)
            #expect(!group.isKilledAsWhole)
        }
    }

    @Test(arguments: [("0", "0", false), ("0", "1", true), ("1", "0", true)])
    func aGroupIsKilledAsAWholeIfItOrOneAboveItSaysSo(above: String, own: String, expected: Bool) throws {
        let files = ["pod/memory.oom.group": above, "pod/app/memory.oom.group": own, "pod/app/memory.events": ""]
        try withGroup("0::/pod/app", files) { #expect($0.isKilledAsWhole == expected) }
    }

    @Test(arguments: [(0, "max", false), (1024, "max", true), (1024, "0", false)])
    func swappingNeedsSwapSpaceAndPermission(swap: Int, limit: String, expected: Bool) throws {
        try withGroup("0::/", swap: swap, ["memory.events": "", "memory.swap.max": limit]) { group in
            #expect(group.canSwap == expected)
        }
    }
}
