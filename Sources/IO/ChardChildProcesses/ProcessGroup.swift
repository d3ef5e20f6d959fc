import Foundation
import Glibc

/// Finds and kills members of a process group, through `/proc` (proc(5)).
enum ProcessGroup {
    struct Member {
        let pid: Int32
        let parent: Int32
        /// The seconds since the process started.
        let age: Double
    }

    /// The margin for a process's age in seconds, because the kernel counts in hundredths of a second.
    private static let ageTolerance = 0.02

    /// Kills the leader and the processes that were started within `age`. Older ones and their descendants keep
    /// running.
    static func kill(_ leader: Int32, within age: Duration) {
        let members = members(of: leader)
        let older = older(than: age / .seconds(1) + ageTolerance, in: members, leader: leader)
        if older.isEmpty { Glibc.kill(-leader, SIGKILL) }
        Glibc.kill(leader, SIGKILL)
        for member in members where !older.contains(member.pid) { Glibc.kill(member.pid, SIGKILL) }
    }

    /// The members that are older than `age`, and their descendants.
    static func older(than age: Double, in members: [Member], leader: Int32) -> Set<Int32> {
        var survivors = Set(members.filter { $0.pid != leader && $0.age > age }.map(\.pid))
        while let next = members.first(where: { survivors.contains($0.parent) && !survivors.contains($0.pid) }) {
            survivors.insert(next.pid)
        }
        return survivors
    }

    private static func members(of group: Int32) -> [Member] {
        let uptime = KernelFile.lines("/proc/uptime").first?.split(separator: " ").first.flatMap { Double($0) } ?? 0
        let pids = ((try? FileManager.default.contentsOfDirectory(atPath: "/proc")) ?? []).compactMap { Int32($0) }
        return pids.filter { getpgid($0) == group }.compactMap { member(pid: $0, uptime: uptime) }
    }

    private static func member(pid: Int32, uptime: Double) -> Member? {
        // The fields after the parenthesized command start with field 3. Field 4 is the parent, and field 22 the start
        // time.
        let parentIndex = 1
        let startIndex = 19
        let fields = KernelFile.lines("/proc/\(pid)/stat").last?.split(separator: ")").last?.split(separator: " ")
        guard let fields, fields.count > startIndex, let parent = Int32(fields[parentIndex]),
            let startTicks = Double(fields[startIndex])
        else { return nil }
        return Member(pid: pid, parent: parent, age: uptime - startTicks / Double(sysconf(Int32(_SC_CLK_TCK))))
    }
}
