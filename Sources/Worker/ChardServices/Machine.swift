import CeleryProtocol
import ChardChildProcesses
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
    package static var cpuPressure: Double? { pressure(in: ControlGroup.own.cpuPressure ?? "") }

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
        // Containers on one machine have different host names, but share its kernel.
        size["id"] = KernelFile.text("/proc/sys/kernel/random/boot_id").map { .string(String($0.prefix(36))) }
        size["memory_limited"] = .bool(ControlGroup.own.memoryLimit != nil)
        if let cpuSeconds = ControlGroup.own.cpuSeconds { size["cpu_seconds"] = .double(cpuSeconds) }
        return size
    }

    /// Bytes, and how many of them programs can still get; of the control group where it has less. Nil: the system does
    /// not say.
    package static var memory: (total: Int, available: Int)? {
        // In KiB (proc(5)).
        guard let total = KernelFile.number("MemTotal:", in: "/proc/meminfo").map({ $0 &* 1024 }),
            let available = KernelFile.number("MemAvailable:", in: "/proc/meminfo").map({ $0 &* 1024 })
        else { return nil }
        let group = ControlGroup.own
        guard let limit = group.memoryLimit, let used = group.workingSet else { return (total, available) }
        return (limit, min(available, max(0, limit - used)))
    }
}
