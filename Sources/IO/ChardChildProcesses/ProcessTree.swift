import Foundation
import Glibc

/// A process together with the programs that it has started (proc(5)).
package enum ProcessTree {
    /// The resident bytes of a process and its descendants, without mapped files. Zero if the process is gone.
    package static func anonymousBytes(of pid: Int32) -> Int {
        members(of: [pid]).reduce(0) { $0 + ownAnonymousBytes(of: $1) }
    }

    /// Calls `killRoot`, and then kills the processes that were below the root, whatever their group or session.
    package static func kill(_ root: Int32, killRoot: () -> Void) {
        // The descendants are listed first, because they get another parent when the root exits.
        let descendants = members(of: [root]).filter { $0 != root && $0 > 1 }
        killRoot()
        for pid in descendants { Glibc.kill(pid, SIGKILL) }
    }

    /// The roots and all their descendants.
    static func members(of roots: [Int32]) -> Set<Int32> {
        var pending = roots
        var seen = Set<Int32>()
        while let next = pending.popLast() {
            guard seen.insert(next).inserted else { continue }
            for thread in (try? FileManager.default.contentsOfDirectory(atPath: "/proc/\(next)/task")) ?? [] {
                pending += numbers(in: "/proc/\(next)/task/\(thread)/children").map { Int32(clamping: $0) }
            }
        }
        return seen
    }

    /// The resident bytes of the process alone, without mapped files.
    package static func ownAnonymousBytes(of pid: Int32) -> Int {
        let pages = numbers(in: "/proc/\(pid)/statm")
        guard pages.count > 2 else { return 0 }
        let resident = pages[1]
        let fileBacked = pages[2]
        return (resident - fileBacked) * Int(getpagesize())
    }

    private static func numbers(in path: String) -> [Int] {
        KernelFile.lines(path).first?.split(separator: " ").compactMap { Int($0) } ?? []
    }
}
