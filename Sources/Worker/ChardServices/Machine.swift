import CeleryProtocol
import Foundation
import Glibc
import OrderedCollections

/// What events and health checks tell of the machine.
package enum Machine {
    /// The load averages of 1, 5 and 15 minutes, rounded up to two digits (`celery/utils/sysinfo.py`).
    package static var loadAverage: CeleryValue {
        .array((loads ?? [0, 0, 0]).map { .double(($0 * 100).rounded(.up) / 100) })
    }

    /// Processes that run or wait for a processor, on average over 1, 5 and 15 minutes; nil: the system does not say.
    package static var loads: [Double]? {
        var loads = [0.0, 0.0, 0.0]
        return getloadavg(&loads, 3) == 3 ? loads : nil
    }

    /// Whether this process runs in a container, where the load average is that of the whole host.
    package static let isContainer =
        ProcessInfo.processInfo.environment["KUBERNETES_SERVICE_HOST"] != nil
        || ["/.dockerenv", "/run/.containerenv"].contains { FileManager.default.fileExists(atPath: $0) }

    /// The percentage of the last minute in which all runnable processes of the control group waited for a core. Nil without
    /// cgroup v2's pressure information.
    package static var cpuPressure: Double? { pressure(in: text("/sys/fs/cgroup/cpu.pressure") ?? "") }

    static func pressure(in text: String) -> Double? {
        let words = text.split(separator: "\n").first { $0.hasPrefix("full ") }?.split(separator: " ")
        return words?.first { $0.hasPrefix("avg60=") }.flatMap { Double($0.dropFirst("avg60=".count)) }
    }

    /// Those that are in use.
    package static var processors: Int { max(1, sysconf(Int32(_SC_NPROCESSORS_ONLN))) }

    /// Processors and bytes of memory, for those who judge its load. What the system does not say is missing.
    package static var size: CeleryMap {
        var size: CeleryMap = ["processors": .int(processors)]
        if let memory {
            size["memory_total"] = .int(memory.total)
            size["memory_available"] = .int(memory.available)
        }
        if let cpuSeconds { size["cpu_seconds"] = .double(cpuSeconds) }
        return size
    }

    /// Time that processors have worked, of the control group, which in a container is the container; nil: the system does
    /// not say.
    private static var cpuSeconds: Double? {
        if let used = field("usage_usec", of: text("/sys/fs/cgroup/cpu.stat")) { return Double(used) / 1e6 }
        // Version 1 of control groups.
        return number("/sys/fs/cgroup/cpuacct/cpuacct.usage").map { Double($0) / 1e9 }
    }

    /// Bytes, and how many of them programs can still get; of the control group where it has less. Nil: the system does
    /// not say.
    package static var memory: (total: Int, available: Int)? {
        let memory = text("/proc/meminfo")
        // In KiB (proc(5)).
        guard var total = field("MemTotal:", of: memory).map({ $0 &* 1024 }),
            var available = field("MemAvailable:", of: memory).map({ $0 &* 1024 })
        else { return nil }
        if let group = groupMemory, group.limit > 0, group.limit < total {
            total = group.limit
            available = min(available, max(0, group.limit - group.used))
        }
        return (total, available)
    }

    /// Of the control group, of version 2 or 1 (Linux' cgroup-v2.rst, cgroup-v1/memory.rst): what files have in the cache
    /// can be taken away, and counts as used all the same.
    private static var groupMemory: (limit: Int, used: Int)? {
        let files = [
            ("memory.max", "memory.current", "memory.stat", "inactive_file"),
            (
                "memory/memory.limit_in_bytes", "memory/memory.usage_in_bytes", "memory/memory.stat",
                "total_inactive_file"
            ),
        ]
        for (limit, used, statistics, cache) in files {
            guard let limit = number("/sys/fs/cgroup/\(limit)"), let used = number("/sys/fs/cgroup/\(used)") else {
                continue
            }
            return (limit, max(0, used - (field(cache, of: text("/sys/fs/cgroup/\(statistics)")) ?? 0)))
        }
        return nil
    }

    private static func text(_ path: String) -> String? { try? String(contentsOfFile: path, encoding: .utf8) }

    /// The number behind the name that begins a line.
    private static func field(_ name: String, of text: String?) -> Int? {
        let lines = (text ?? "").split(separator: "\n").lazy.map { $0.split(separator: " ") }
        return lines.first { $0.first == name[...] }.flatMap { $0.count > 1 ? Int($0[1]) : nil }
    }

    private static func number(_ path: String) -> Int? {
        text(path).flatMap { Int($0.prefix { !$0.isWhitespace }) }
    }
}
