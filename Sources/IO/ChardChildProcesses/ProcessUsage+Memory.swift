import CChardProcess
import Foundation
import Glibc

extension ProcessUsage {
    /// Gives memory back to the system soon, at the price of some page faults. For a process that works in bursts on
    /// many threads: else glibc keeps what each thread's arena once needed (`mallopt(3)`). Call it before other threads
    /// begin.
    package static func keepMemorySmall() {
        mallopt(M_ARENA_MAX, 1)
        mallopt(M_TRIM_THRESHOLD, 1 << 20)
    }

    /// Takes the program's code out of this process's memory. What is needed again comes back from the system's cache, in a few
    /// microseconds; but most of what a process needs to start it never needs again.
    package static func letGoOfCode() {
        guard let mappings = try? String(contentsOfFile: "/proc/self/smaps", encoding: .utf8) else { return }
        for range in code(in: mappings) {
            madvise(UnsafeMutableRawPointer(bitPattern: range.lowerBound), range.count, MADV_DONTNEED)
        }
    }

    /// Where files are mapped to be executed (`/proc/self/smaps`, proc(5)). Not where the memory says something else than the
    /// file, as under a debugger: that would be lost.
    static func code(in mappings: String) -> [Range<UInt>] {
        var found: [Range<UInt>] = []
        var current: Range<UInt>?
        for line in mappings.split(separator: "\n") {
            let words = line.split(separator: " ")
            if words[0].last != ":" {
                let ends = words[0].split(separator: "-").compactMap { UInt($0, radix: 16) }
                let isCode = words.count > 5 && words[1] == "r-xp" && words[5].first == "/"
                current = isCode && ends.count == 2 && ends[0] < ends[1] ? ends[0]..<ends[1] : nil
            } else if words[0] == "Anonymous:", let range = current {
                if words.count > 1, words[1] == "0" { found.append(range) }
                current = nil
            }
        }
        return found
    }
}
