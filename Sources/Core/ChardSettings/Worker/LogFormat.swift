/// How log lines are written.
public enum LogFormat: String, Sendable, Hashable, CaseIterable {
    /// Plain text, as Celery writes it.
    case text
    /// One JSON object per line. A task's lines include its name, ID, attempt, queue and worker.
    case json
    /// The same fields as `name=value`, with quotes where needed.
    case logfmt
}
