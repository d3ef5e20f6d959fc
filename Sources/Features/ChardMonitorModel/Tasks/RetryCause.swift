/// Reads the `exception` of a `task-retried` event.
package enum RetryCause {
    private static let wrapper = "Retry(Retry(...), "

    /// The text from the task's own exception on. Celery's solo pool, for example, reports
    /// `Retry(Retry(...), Timeout(), 60)` where its prefork pool reports `Timeout()`.
    package static func unwrapped(_ text: String) -> String {
        guard text.hasPrefix(wrapper) else { return text }
        let rest = text.dropFirst(wrapper.count)
        return rest.hasPrefix("None,") ? "None" : String(rest)
    }
}
