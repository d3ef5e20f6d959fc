import Foundation
import Glibc

/// The members of a process group (proc(5)).
enum ProcessGroup {
    struct Member {
        let pid: Int32
        let parent: Int32
        /// In seconds.
        let age: Double
    }

    /// Kills the leader and what was started within `age`. Older programs go on, with whatever they start.
    static func kill(_ leader: Int32, within age: Duration) {
        let members = members(of: leader)
        // The kernel counts in hundredths of a second.
        let older = older(than: age / .seconds(1) + 0.02, in: members, leader: leader)
        if older.isEmpty { Glibc.kill(-leader, SIGKILL) }
        Glibc.kill(leader, SIGKILL)
        for member in members where !older.contains(member.pid) { Glibc.kill(member.pid, SIGKILL) }
    }

    /// The members that are older than `age`, and their descendants.
    static func older(than age: Double, in members: [Member], leader: Int32) -> Set<Int32> {
        var found = Set(members.filter { $0.pid != leader && $0.age > age }.map(\.pid))
        while let next = members.first(where: { found.contains($0.parent) && !found.contains($0.pid) }) {
            found.insert(next.pid)
        }
        return found
    }

    private static func members(of group: Int32) -> [Member] {
        let uptime = KernelFile.lines("/proc/uptime").first?.split(separator: " ").first.flatMap { Double($0) } ?? 0
        let pids = ((try? FileManager.default.contentsOfDirectory(atPath: "/proc")) ?? []).compactMap { Int32($0) }
        return pids.filter { getpgid($0) == group }.compactMap { pid in
            // From field 3, the state. Field 22 is the start.
            let fields = KernelFile.lines("/proc/\(pid)/stat").last?.split(separator: ")").last?.split(separator: " ")
            guard let fields, fields.count > 19, let parent = Int32(fields[1]), let ticks = Double(fields[19]) else {
                return nil
            }
            return Member(pid: pid, parent: parent, age: uptime - ticks / Double(sysconf(Int32(_SC_CLK_TCK))))
        }
    }
}
