import ChardIO
import ChardServices
import Foundation
import Synchronization

/// Finds changes to the app's Python files, for `worker --reload`.
///
/// It compares scans, because inotify misses changes in folders that a virtual machine shares with its host.
package final class SourceWatch: Sendable {
    private typealias Files = [String: FileStamp]

    private struct State {
        var roots: [String] = []
        var files: Files = [:]
        /// Whether the note about too many files has been printed.
        var hasWarned = false
    }

    private static let interval = Duration.milliseconds(300)
    /// Changes count when no more follow for this long, so that saving several files is one change.
    private static let quietTime = Duration.milliseconds(100)
    /// After this many changes, the reload no longer waits for a quiet time.
    private static let maxPendingChanges = 20
    /// The pause after a scan is at least this multiple of its duration, so that a large or slow folder costs little.
    private static let pausePerScanTime = 10
    /// How many files and folders one scan reads at most.
    private static let maxEntries = 50_000
    private static let ignored: Set<String> = ["__pycache__", "node_modules", "site-packages", "dist-packages"]

    private let directory: String
    private let state = Mutex(State())

    /// Starts watching. Create it before the app is imported, so that a change during the import is found.
    ///
    /// - Parameter searchPath: The value of `PYTHONPATH`.
    init(directory: String, searchPath: String?) {
        self.directory = URL(fileURLWithPath: directory).standardized.path
        add([directory] + (searchPath ?? "").split(separator: ":").map(String.init))
    }

    /// Also watches these files and folders.
    package func add(_ paths: [String]) {
        state.withLock { state in
            for path in paths.map({ URL(fileURLWithPath: $0).standardized.path }) {
                let isLibrary = path.split(separator: "/").contains { Self.ignored.contains(String($0)) }
                guard path != "/", !isLibrary, !state.roots.contains(path) else { continue }
                state.roots.append(path)
                state.files.merge(Self.scan([path]).files) { known, _ in known }
            }
        }
    }

    /// Waits for a change, removes the bytecode of the changed files, and returns a line for the log. Returns nil if it
    /// is cancelled or `isOver` holds first.
    package func nextChange(isOver: @Sendable () -> Bool = { false }) async -> String? {
        var pause = Self.interval
        var changed: [String] = []
        while (try? await Task.sleep(for: pause)) != nil, !isOver() {
            let start = ContinuousClock.now
            let new = update()
            // A file that never stops changing must not hold up the reload.
            if !changed.isEmpty, new.isEmpty || changed.count > Self.maxPendingChanges {
                let files = changed + new
                for file in Set(files) { Self.removeBytecode(of: file) }
                return summary(of: files)
            }
            changed += new
            let scanTime = ContinuousClock.now - start
            pause = changed.isEmpty ? max(Self.interval, scanTime * Self.pausePerScanTime) : Self.quietTime
        }
        return nil
    }

    /// Waits for a change after the app has failed to start. Returns false if `isOver` holds first.
    package func waitForFix(isOver: @Sendable () -> Bool = { false }) async -> Bool {
        StandardError.write("note: the app has failed to start; waiting for a change of its files")
        guard let change = await nextChange(isOver: isOver) else { return false }
        StandardError.write("note: \(change)")
        return true
    }

    /// Returns the files that were added, changed or removed since the last call.
    func update() -> [String] {
        state.withLock { state in
            let (files, isComplete) = Self.scan(state.roots)
            if !isComplete, !exchange(&state.hasWarned, with: true) {
                StandardError.write(
                    """
                    note: --reload watches only the first \(Self.maxEntries) files; start the worker in the app's \
                    folder
                    """
                )
            }
            let before = exchange(&state.files, with: files)
            guard files != before else { return [] }

            let allPaths = Set(files.keys).union(before.keys)
            return allPaths.filter { files[$0] != before[$0] }.sorted()
        }
    }

    /// Describes a change for the log.
    private func summary(of changed: [String]) -> String {
        let files = Set(changed)
        let name = changed[0].trimmingPrefix(directory + "/")
        let others = files.count > 1 ? " and \(files.count - 1) more" : ""
        return "\(name)\(others) changed"
    }

    /// Removes a file's cached bytecode. Python would take that for current if the file has the same size and was saved
    /// within the same second.
    private static func removeBytecode(of path: String) {
        let file = URL(fileURLWithPath: path)
        let cache = file.deletingLastPathComponent().path + "/__pycache__"
        let start = file.deletingPathExtension().lastPathComponent + "."
        for name in names(in: cache) where name.hasPrefix(start) && name.hasSuffix(".pyc") {
            try? FileManager.default.removeItem(atPath: "\(cache)/\(name)")
        }
    }

    /// Finds the Python files under the roots. Hidden folders, libraries and virtual environments are skipped.
    private static func scan(_ roots: [String]) -> (files: Files, isComplete: Bool) {
        var files: Files = [:]
        var folders = roots
        var seen = Set<String>()
        var count = 0
        for root in roots { files[root] = FileStamp(root) }

        // The app's own packages were added last, and are scanned first.
        while let folder = folders.popLast() {
            guard seen.insert(folder).inserted else { continue }
            let names = names(in: folder)
            let isEnvironment = names.contains("pyvenv.cfg") || names.contains("conda-meta")
            if isEnvironment, !roots.contains(folder) { continue }
            count += names.count
            guard count <= maxEntries else { return (files, false) }
            for name in names where !name.hasPrefix(".") {
                let path = "\(folder)/\(name)"
                if name.hasSuffix(".py") {
                    files[path] = FileStamp(path)
                } else if !name.utf8.contains(UInt8(ascii: ".")), !ignored.contains(name), isFolder(path) {
                    folders.append(path)
                }
            }
        }
        return (files, true)
    }

    /// Whether to descend into a path. Links are not followed, because they may form a cycle.
    private static func isFolder(_ path: String) -> Bool {
        FileStamp(path) == nil && (try? FileManager.default.destinationOfSymbolicLink(atPath: path)) == nil
    }

    private static func names(in folder: String) -> [String] {
        ((try? FileManager.default.contentsOfDirectory(atPath: folder)) ?? []).sorted()
    }
}
