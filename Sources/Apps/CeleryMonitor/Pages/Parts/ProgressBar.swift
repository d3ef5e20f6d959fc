import CeleryProtocol
import ChardHistory
import ChardMonitorModel

/// The progress of a running task.
struct ProgressBar: Sendable {
    var progressPercent: Int
    var progressText: String
    var progressLabel: String?

    /// Returns nil if the task is not running or reports no progress.
    init?(_ task: TaskRecord, _ stored: ResultMeta?, _ monitor: Monitor) async {
        guard !task.isEnded, !task.isOrphaned, task.state != "RETRY" else { return nil }

        // Events were redacted when they arrived, but a stored label was not.
        let redaction = monitor.redaction(for: stored)
        var fromBackend = stored?.progress
        let label = redaction.lacksSecrets(of: task) ? nil : redaction.text(fromBackend?.label)
        fromBackend?.label = label

        let fromEvents = try? await monitor.history.progress(of: [task.id])[task.id]
        guard let progress = fromEvents ?? fromBackend else { return nil }
        progressPercent = progress.percent
        progressText = progress.text
        progressLabel = progress.label.map { Format.short($0, 300) }
    }

    /// A small progress bar for a table cell.
    static func html(_ progress: TaskProgress) -> String {
        " <progress class=\"brief\" max=\"100\" value=\"\(progress.percent)\" aria-label=\"Progress\" "
            + "title=\"\(progress.text)\"></progress> <span class=\"muted small\">\(progress.percent) %</span>"
    }
}
