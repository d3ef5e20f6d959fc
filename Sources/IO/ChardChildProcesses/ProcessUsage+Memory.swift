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

    /// Unmaps the code and constants of the executable and its libraries, most of which only the startup needs. A page that
    /// is needed again comes back from the page cache in a few microseconds.
    package static func letGoOfCode() {
        guard let mappings = KernelFile.text("/proc/self/smaps") else { return }
        for range in code(in: mappings) {
            madvise(UnsafeMutableRawPointer(bitPattern: range.lowerBound), range.count, MADV_DONTNEED)
        }
    }

    /// The ranges in `/proc/self/smaps` (proc(5)) that cannot differ from their files. Changes such as a debugger's
    /// breakpoints or the loader's relocations would be lost.
    static func code(in smaps: String) -> [Range<UInt>] {
        let mappings = Mapping.all(in: smaps)
        return mappings.enumerated().compactMap { index, mapping in
            let next = mappings[(index + 1)...].first
            // Relocated constants are a file's last read-only mapping. Their position identifies them even where an
            // emulated kernel, such as gVisor or QEMU, reports no changed pages.
            let precedesRelocations = next?.file == mapping.file && (next?.access == "r--p" || next?.access == "r-xp")
            let isConstant = mapping.access == "r-xp" || mapping.access == "r--p" && precedesRelocations
            return isConstant && mapping.file.hasPrefix("/") && mapping.isUnchanged ? mapping.range : nil
        }
    }
}

private struct Mapping {
    let range: Range<UInt>
    let access: String
    let file: String
    var isUnchanged = false

    init?(_ line: UnsafePointer<CChar>) {
        var rest = line
        func field(before separators: String) -> String {
            let bytes = UnsafeRawBufferPointer(start: rest, count: Int(strcspn(rest, separators)))
            rest += bytes.count
            rest += rest.pointee == UInt8(ascii: "-") ? 1 : Int(strspn(rest, " "))
            return String(decoding: bytes, as: UTF8.self)
        }
        let start = strtoul(field(before: "-\n"), nil, 16)
        let end = strtoul(field(before: " \n"), nil, 16)
        guard start < end else { return nil }
        range = start..<end
        access = field(before: " \n")
        // The offset, the device and the inode.
        for _ in 0..<3 { _ = field(before: " \n") }
        file = field(before: "\n")
    }

    /// The text has thousands of lines, so this makes strings only of those that begin a mapping.
    static func all(in smaps: String) -> [Mapping] {
        smaps.withCString { text in
            var found: [Mapping] = []
            var next: UnsafePointer<CChar>? = text
            while let line = next {
                next = strchr(line, 10).map { UnsafePointer($0 + 1) }
                if isupper(Int32(line.pointee)) == 0 {
                    if let mapping = Mapping(line) { found.append(mapping) }
                } else if strncmp(line, "Anonymous:", 10) == 0, !found.isEmpty {
                    found[found.count - 1].isUnchanged = atol(line + 10) == 0
                } else if strncmp(line, "Swap:", 5) == 0, atol(line + 5) > 0, !found.isEmpty {
                    found[found.count - 1].isUnchanged = false
                }
            }
            return found
        }
    }
}
