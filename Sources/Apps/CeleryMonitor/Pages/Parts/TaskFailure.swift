import CeleryProtocol
import ChardIO
import ChardMonitorModel

/// The exception and the traceback on a task's page.
struct TaskFailure: Sendable {
    struct CodeLine: Sendable {
        /// The line, including its newline.
        var code: String
        /// Whether the line belongs to a frame in a library.
        var isForeign: Bool
    }

    var exception: String
    var traceback: String?
    var codeLines: [CodeLine]

    private static let maxTracebackBytes = 100_000

    /// Returns nil if the task has not failed. The exceptions of earlier attempts are in the timeline.
    init?(_ task: TaskRecord, _ stored: ResultMeta?, _ redaction: Redaction) {
        guard task.state != "SUCCESS", !task.neverRan, let exception = task.exception, exception != "None" else {
            return nil
        }
        self.exception = exception
        traceback = task.traceback.flatMap { $0.isEmpty || $0 == "None" ? nil : $0 }

        // The result backend has the frames that the history has omitted.
        if traceback?.contains("…") == true, stored?.status.rawValue == task.state, let whole = stored?.traceback,
            !redaction.lacksSecrets(of: task)
        {
            traceback = Traceback.shortened(redaction.text(whole), to: Self.maxTracebackBytes)
        }
        codeLines = traceback.map(Self.lines) ?? []
    }

    private static func lines(_ traceback: String) -> [CodeLine] {
        var isForeign = false
        return traceback.splitLines(omittingEmptySubsequences: false).map { line in
            if line.hasPrefix("  File \"") {
                isForeign = ["/site-packages/", "/dist-packages/", "/lib/python"].contains { line.contains($0) }
            } else if !line.hasPrefix("  ") {
                isForeign = false
            }
            return CodeLine(code: line + "\n", isForeign: isForeign)
        }
    }
}
