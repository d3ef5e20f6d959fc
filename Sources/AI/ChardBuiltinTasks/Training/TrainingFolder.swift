import CeleryWorker
import Foundation

/// A folder of one run's own, in which the recipe leaves its checkpoint.
struct TrainingFolder: Sendable {
    let path: String
    /// What the recipe finds in `CHARD_CHECKPOINT`.
    var checkpoint: String { path + "/checkpoint" }

    /// - Throws: `OSError`, as Python would.
    init() throws(ExceptionRecord) {
        path = FileManager.default.temporaryDirectory.path + "/chard-training-\(UUID().uuidString)"
        do {
            try FileManager.default.createDirectory(
                atPath: path,
                withIntermediateDirectories: true,
                attributes: [.posixPermissions: 0o700]
            )
        } catch {
            throw .builtin(
                "OSError",
                """
                cannot create the training directory \(path): \(error.localizedDescription); set TMPDIR to a writable \
                directory
                """
            )
        }
    }

    func remove() { try? FileManager.default.removeItem(atPath: path) }
}
