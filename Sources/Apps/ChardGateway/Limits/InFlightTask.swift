import CeleryWorker

/// A task that counts against its client's `max_in_flight`. Times are milliseconds since 1970.
struct InFlightTask: Sendable, Hashable {
    /// What the result backend holds for a task.
    enum Progress: Sendable { case unknown, running, ended }

    let id: String
    /// When it was accepted, or its ETA if that is later.
    let due: Int
    let environment: String
    let queue: String

    /// Reads `DUE ENVIRONMENT QUEUE`. A damaged entry counts as long overdue, so that it is released.
    init(id: String, entry: String) {
        let fields = entry.split(separator: " ", maxSplits: 2, omittingEmptySubsequences: false).map(String.init)
        let isSound = fields.count == 3
        self.id = id
        due = isSound ? Int(fields[0]) ?? 0 : 0
        environment = isSound ? fields[1] : ""
        queue = isSound ? fields[2] : ""
    }

    /// Whether it no longer counts. A purged task stores no result.
    ///
    /// - Parameter purged: The last purge of its queue.
    func isOver(_ progress: Progress, purged: Int?, timeout: Duration, now: Int) -> Bool {
        if progress == .ended || due <= now - timeout.milliseconds { return true }
        return progress == .unknown && due <= purged ?? .min
    }
}
