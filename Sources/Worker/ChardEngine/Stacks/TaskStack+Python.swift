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
        let first = frames.firstIndex { $0.isApp || !Self.isFramework($0.file) }
        self.init(frames: Array(frames[(first ?? 0)...]), note: note)
    }

    private static func isFramework(_ file: String) -> Bool {
        ["/celery/", "/chard_worker/", "/asyncio/"].contains { file.contains($0) }
    }

    /// Whether a file belongs to the app, and not to an installed package or the standard library.
    private static func isApp(_ file: String, _ packages: [String]) -> Bool {
        let parts = file.split(separator: "/")
        if file.hasPrefix("<") || parts.contains("chard_worker") { return false }
        if let folder = parts.dropLast().lastIndex(where: { $0 == "site-packages" || $0 == "dist-packages" }) {
            let package = parts[folder + 1].prefix { $0 != "." }
            return package != "celery" && packages.contains { $0 == package }
        }
        let isStandardLibrary = zip(parts, parts.dropFirst()).contains { folder, subfolder in
            folder.hasPrefix("lib") && subfolder.hasPrefix("python3")
        }
        return !isStandardLibrary
    }
}

/// Adds source lines to stacks, and reads each file once.
package struct SourceLines {
    private static let maxFileSize = 4 << 20
    private static let maxLineLength = 500

    /// The lines of each file that has been read, by path.
    private var files: [String: [Data]] = [:]

    package init() {}

    package mutating func added(to stack: TaskStack) -> TaskStack {
        var stack = stack
        for index in stack.frames.indices {
            let frame = stack.frames[index]
            let lines = files[frame.file] ?? Self.read(frame.file)
            files[frame.file] = lines
            guard let line = frame.line, line >= 1, line <= lines.count else { continue }
            let code = String(decoding: lines[line - 1].prefix(Self.maxLineLength), as: UTF8.self)
            stack.frames[index].code = code.trimmingCharacters(in: .whitespacesAndNewlines)
        }
        return stack
    }

    private static func read(_ path: String) -> [Data] {
        guard path.hasPrefix("/"), path.hasSuffix(".py"), FileStamp(path) != nil,
            let file = FileHandle(forReadingAtPath: path), let data = try? file.read(upToCount: maxFileSize)
        else { return [] }
        return data.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
    }
}
