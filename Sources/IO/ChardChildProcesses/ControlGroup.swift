import Foundation

/// This process's cgroup (Linux's cgroup-v2.rst and cgroup-v1/memory.rst).
package struct ControlGroup: Sendable {
    /// Where the files of one controller are.
    struct Controller {
        /// The process's own group, and then those above it. Empty if it is in no group that it can read.
        var folders: [String]
        var isUnified: Bool
    }

    package static let own = ControlGroup()

    let memory: Controller
    let cpu: Controller
    let cpuAccounting: Controller
    let root: String

    /// - Parameter root: The folder that contains `proc` and `sys`; empty for the real ones.
    package init(root: String = "") {
        // Each line is `ID:CONTROLLERS:PATH`. Version 2 names no controllers.
        let entries = KernelFile.lines(root + "/proc/self/cgroup")
            .map { $0.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false) }.filter { $0.count == 3 }
        func find(_ name: Substring, unified unifiedFile: String, legacy legacyFile: String) -> Controller {
            let legacy = entries.first { $0[1].split(separator: ",").contains(name) }
            let mount = root + (legacy == nil ? "/sys/fs/cgroup" : "/sys/fs/cgroup/\(name)")
            let path = (legacy ?? entries.first { $0[1].isEmpty })?[2].split(separator: "/") ?? []
            let folder = { (parts: ArraySlice<Substring>) in ([mount[...]] + parts).joined(separator: "/") }
            let file = legacy == nil ? unifiedFile : legacyFile
            // A container may have its own group as the mount's root, and still see the host's path.
            let own = (0...path.count).map { path.dropFirst($0) }
                .first { FileManager.default.isReadableFile(atPath: "\(folder($0))/\(file)") }
            let folders = own.map { own in (0...own.count).map { folder(own.dropLast($0)) } }
            return Controller(folders: folders ?? [], isUnified: legacy == nil)
        }
        memory = find("memory", unified: Self.eventsFile(isUnified: true), legacy: Self.eventsFile(isUnified: false))
        // In version 2, a group has `cpu.max` only if its parent has enabled the controller.
        cpu = find("cpu", unified: "cgroup.procs", legacy: "cpu.cfs_quota_us")
        cpuAccounting = find("cpuacct", unified: "cgroup.procs", legacy: "cpuacct.usage")
        self.root = root
    }

    /// How many processes the kernel has killed for lack of memory: in the group, or else on the whole machine.
    package var outOfMemoryKills: Int? {
        let file = Self.eventsFile(isUnified: memory.isUnified)
        return memory.folders.first.flatMap { KernelFile.number("oom_kill", in: "\($0)/\(file)") }
            ?? KernelFile.number("oom_kill", in: root + "/proc/vmstat")
    }

    private static func eventsFile(isUnified: Bool) -> String { isUnified ? "memory.events" : "memory.oom_control" }
}
