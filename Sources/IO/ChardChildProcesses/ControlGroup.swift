import Foundation

/// This process's cgroup (Linux's cgroup-v2.rst and cgroup-v1/memory.rst).
package struct ControlGroup: Sendable {
    /// Where the files of one controller are.
    struct Controller {
        /// The folder of the process's own group, followed by those of the groups above it. Empty if none is readable.
        var folders: [String]
        /// Whether the controller belongs to cgroup version 2.
        var isUnified: Bool
    }

    /// One line of `/proc/self/cgroup`, which has the form `ID:CONTROLLERS:PATH`.
    private struct Membership {
        /// The controllers, separated by commas. Version 2 names none.
        let controllers: Substring
        let path: Substring

        init?(line: Substring) {
            let fields = line.split(separator: ":", maxSplits: 2, omittingEmptySubsequences: false)
            guard fields.count == 3 else { return nil }
            controllers = fields[1]
            path = fields[2]
        }
    }

    package static let own = ControlGroup()

    let memory: Controller
    let cpu: Controller
    let cpuAccounting: Controller
    let root: String

    /// - Parameter root: The folder that contains `proc` and `sys`; empty for the real ones.
    package init(root: String = "") {
        let memberships = KernelFile.lines(root + "/proc/self/cgroup").compactMap(Membership.init(line:))

        // A folder belongs to the controller if it has the file for the cgroup version in use.
        func find(_ name: Substring, unified unifiedFile: String, legacy legacyFile: String) -> Controller {
            if let legacy = memberships.first(where: { $0.controllers.split(separator: ",").contains(name) }) {
                let folders = Self.folders(
                    of: legacy.path,
                    mount: "\(root)/sys/fs/cgroup/\(name)",
                    containing: legacyFile
                )
                return Controller(folders: folders, isUnified: false)
            }
            let path = memberships.first { $0.controllers.isEmpty }?.path ?? ""
            let folders = Self.folders(of: path, mount: "\(root)/sys/fs/cgroup", containing: unifiedFile)
            return Controller(folders: folders, isUnified: true)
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

    /// The folders of a group and of the groups above it, or none if the group has no readable `file`.
    ///
    /// A container may have its own group as the mount's root, and still see the host's path. So leading components of
    /// the path are dropped until the file is found.
    private static func folders(of path: Substring, mount: String, containing file: String) -> [String] {
        func folder(_ components: ArraySlice<Substring>) -> String {
            ([Substring(mount)] + components).joined(separator: "/")
        }

        let components = path.split(separator: "/")
        for start in 0...components.count {
            let group = components[start...]
            guard FileManager.default.isReadableFile(atPath: "\(folder(group))/\(file)") else { continue }
            return (0...group.count).map { folder(group.dropLast($0)) }
        }
        return []
    }

    private static func eventsFile(isUnified: Bool) -> String { isUnified ? "memory.events" : "memory.oom_control" }
}
