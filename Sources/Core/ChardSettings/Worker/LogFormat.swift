/// How log lines are written.
public enum LogFormat: String, Sendable, Hashable, CaseIterable {
    /// As Celery writes them.
    case text
    /// One JSON object a line, with the task's name, id and attempt, its queue and worker where it is about one.
    case json
    /// The same as `name=value`, texts in quotes where they need them.
    case logfmt
}
