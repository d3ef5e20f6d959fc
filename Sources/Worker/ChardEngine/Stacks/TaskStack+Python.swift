import ChardIO
import Foundation

extension TaskStack {
    /// Leaves out the frames of Chard and Celery that have called the task, and marks those of the app.
    ///
    /// - Parameter packages: The app's top-level packages, which are not libraries even if pip has installed them.
    init(python all: [Frame], packages: [String], note: String? = nil) {
        let tracer = all.firstIndex { $0.function == "trace_task" && $0.file.hasSuffix("/celery/app/trace.py") }
        let outer = tracer ?? all.lastIndex { $0.file.contains("/chard_worker/_child/pools/") } ?? -1
        // A task that is in the tracer itself keeps that frame.
        let frames = all[max(0, min(outer + 1, all.count - 1))...].suffix(Self.maxFrames).map { frame in
            var frame = frame
            frame.isApp = Self.isApp(frame.file, packages)
            return frame
        }
        let first = frames.firstIndex { frame in
            frame.isApp || !["/celery/", "/chard_worker/", "/asyncio/"].contains { frame.file.contains($0) }
        }
        self.init(frames: Array(frames[(first ?? 0)...]), note: note)
    }

    private static func isApp(_ file: String, _ packages: [String]) -> Bool {
        let parts = file.split(separator: "/")
        if file.hasPrefix("<") || parts.contains("chard_worker") { return false }
        if let folder = parts.dropLast().lastIndex(where: { $0 == "site-packages" || $0 == "dist-packages" }) {
            let package = parts[folder + 1].prefix { $0 != "." }
            return package != "celery" && packages.contains { $0 == package }
        }
        return !zip(parts, parts.dropFirst()).contains { $0.hasPrefix("lib") && $1.hasPrefix("python3") }
    }
}

/// Adds source lines to stacks, and reads each file once.
package struct SourceLines {
    private var files: [String: [Data]] = [:]

    package init() {}

    package mutating func added(to stack: TaskStack) -> TaskStack {
        var stack = stack
        for index in stack.frames.indices {
            let frame = stack.frames[index]
            let lines = files[frame.file] ?? Self.read(frame.file)
            files[frame.file] = lines
            guard let line = frame.line, line >= 1, line <= lines.count else { continue }
            let code = String(decoding: lines[line - 1].prefix(500), as: UTF8.self)
            stack.frames[index].code = code.trimmingCharacters(in: .whitespacesAndNewlines)
        }
        return stack
    }

    private static func read(_ path: String) -> [Data] {
        guard path.hasPrefix("/"), path.hasSuffix(".py"), FileStamp(path) != nil,
            let file = FileHandle(forReadingAtPath: path), let data = try? file.read(upToCount: 4 << 20)
        else { return [] }
        return data.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
    }
}
