import ChardSettings
import Foundation
import Synchronization

/// Implements Celery's `--pidfile`, a file that holds this process's ID until it exits.
enum PIDFile {
    private static let path = Mutex<String?>(nil)
    /// Celery's status for a pid file that is in use (EX_CANTCREAT).
    private static let inUseStatus: Int32 = 73

    /// Writes the file, and removes it at exit. Throws if it names another process that is running.
    static func create(_ path: String) throws {
        let own = ProcessInfo.processInfo.processIdentifier
        let text = (try? String(contentsOfFile: path, encoding: .utf8)) ?? ""
        // As in Celery, a pid that now belongs to another user's process is stale.
        if let other = Int32(text.trimmed), other > 0, other != own, kill(other, 0) == 0 {
            throw PythonExit(
                status: inUseStatus,
                "the pid file \(path) belongs to the running process \(other); stop it, or use another file"
            )
        }

        // A file that another user has left behind may not be writable, but can be replaced.
        if access(path, W_OK) != 0 { unlink(path) }
        let descriptor = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0o644)
        defer { if descriptor >= 0 { close(descriptor) } }
        let line = "\(own)\n"
        guard descriptor >= 0, write(descriptor, line, line.utf8.count) == line.utf8.count else {
            throw CeleryError.notRunning("cannot write the pid file \(path): \(String(cString: strerror(errno)))")
        }

        Self.path.withLock { $0 = path }
        atexit { if let path = PIDFile.path.withLock({ $0 }) { unlink(path) } }
    }
}
