import CeleryWorker
import ChardIO

/// A task that counts against its client's `max_in_flight`. Times are milliseconds since 1970.
struct InFlightTask: Sendable, Hashable {
    /// What the result backend holds for a task.
    enum Progress: Sendable {
        /// No state is stored, so the task may still be queued.
        case unknown
        case running
        case ended
    }

    let id: String
    /// When the task was accepted, or its ETA if that is later.
    let due: Int
    let environment: String
    let queue: String

    /// Reads `DUE ENVIRONMENT QUEUE`. A damaged entry counts as long overdue, so that it is released.
    init(id: String, entry: String) {
        let fields = entry.split(ascii: " ", maxSplits: 2, omittingEmptySubsequences: false).map(String.init)
        self.id = id
        if fields.count == 3 {
            due = Int(fields[0]) ?? 0
            environment = fields[1]
            queue = fields[2]
        } else {
            due = 0
            environment = ""
            queue = ""
        }
    }

    /// Whether the task no longer counts: it has ended or timed out, or a purge has removed it before it started.
    ///
    /// - Parameter purged: The time of the last purge of the task's queue.
    func isOver(_ progress: Progress, purged: Int?, timeout: Duration, now: Int) -> Bool {
        if progress == .ended || due <= now - timeout.milliseconds { return true }
        guard progress == .unknown, let purged else { return false }
        return due <= purged
    }
}
