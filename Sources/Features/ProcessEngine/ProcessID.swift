import CeleryWorker
import ChardDurableProcesses

/// Derives the keys of processes and the IDs of their calls. They are deterministic, so a repetition gets the same
/// ones.
package enum ProcessID {
    /// The row key of the process with this ID. A key maps to itself.
    package static func of(task id: String) -> String { isUUID(id) ? id.lowercased() : TaskID.named("process.\(id)") }

    /// The ID of a task or subprocess that a process has called.
    package static func of(call: Int, by process: String) -> String { TaskID.named("\(process).\(call)") }

    /// The UUID that sorts before every key.
    static let smallestKey = "00000000-0000-0000-0000-000000000000"

    /// Whether the text is a UUID with its hyphens.
    package static func isUUID(_ text: String) -> Bool { text.utf8.count == 36 && TaskID.isUnique(text) }

    /// Rejects an ID that cannot be stored, or sent as a task ID.
    package static func check(_ id: String) throws(TemplateError) {
        guard (1...255).contains(id.utf8.count), !id.utf8.contains(0) else {
            throw TemplateError("a process ID must have 1 to 255 bytes and no NUL character")
        }
    }
}
