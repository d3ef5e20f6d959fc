import ChardSettings
import Foundation
import Synchronization

/// Celery's `--pidfile`: holds this process's pid until it exits.
enum PIDFile {
    private static let path = Mutex<String?>(nil)

    static func create(_ path: String) throws(CeleryError) {
        let own = ProcessInfo.processInfo.processIdentifier
        let text = (try? String(contentsOfFile: path, encoding: .utf8)) ?? ""
        if let other = Int32(text.trimmed), other > 0, other != own, kill(other, 0) == 0 || errno == EPERM {
            throw .notRunning(
                "the pid file \(path) belongs to the running process \(other); stop it, or use another file"
            )
        }
        do {
            try "\(own)\n".write(toFile: path, atomically: false, encoding: .utf8)
        } catch {
            throw .notRunning("cannot write the pid file \(path): \(error.localizedDescription)")
        }
        Self.path.withLock { $0 = path }
        atexit { if let path = PIDFile.path.withLock({ $0 }) { unlink(path) } }
    }
}
