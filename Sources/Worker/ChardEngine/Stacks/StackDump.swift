/// The stacks of a Python process, as `faulthandler` writes them.
struct StackDump: Sendable {
    /// How many marks `run_marked` in `python/chard_worker/_child/stacks.py` has.
    static let marks: UInt32 = 1024

    /// The frames of each thread, innermost last. The key is the thread's identifier in hexadecimal, without leading
    /// zeros.
    private(set) var threads: [String: [TaskStack.Frame]] = [:]

    init(_ lines: [String]) {
        var thread: String?
        for line in lines {
            if let header = line.prefixMatch(of: /(?:Current t|T)hread 0x0*([0-9a-f]+)/) {
                thread = String(header.1)
            } else if let thread, let frame = Self.frame(line[...]) {
                threads[thread, default: []].insert(frame, at: 0)
            }
        }
    }

    /// The frames of the thread or greenlet that has the job's mark.
    func frames(ofJob job: UInt32) -> [TaskStack.Frame]? {
        let line = Int(job % Self.marks) + 1
        return threads.values.first { $0.contains { $0.file == "<chard job>" && $0.line == line } }
    }

    /// Reads `  File "/app/tasks.py", line 12 in run`.
    private static func frame(_ line: Substring) -> TaskStack.Frame? {
        let start = "  File \""
        guard line.hasPrefix(start), let middle = line.firstRange(of: "\", line ") else { return nil }
        let rest = line[middle.upperBound...].split(separator: " ", maxSplits: 2)
        guard rest.count == 3 else { return nil }
        let file = line[..<middle.lowerBound].dropFirst(start.count)
        return TaskStack.Frame(file: unescaped(file), line: Int(rest[0]), function: unescaped(rest[2]))
    }

    /// Decodes the escapes with which `faulthandler` writes characters outside ASCII.
    private static func unescaped(_ text: Substring) -> String {
        guard text.utf8.contains(UInt8(ascii: "\\")) else { return String(text) }
        return String(text).replacing(/\\(x[0-9a-f]{2}|u[0-9a-f]{4}|U[0-9a-f]{8})/) { match in
            guard let code = UInt32(match.1.dropFirst(), radix: 16), let scalar = Unicode.Scalar(code) else {
                return String(match.0)
            }
            return String(scalar)
        }
    }
}
