import ChardHistory
import ChardMonitorModel

/// Failures of one task with one kind of exception, for the partial `failure.html`.
struct FailureRow: Sendable {
    var key: String
    var taskName: String
    var namePath: String?
    var exception: String
    /// The number of tasks that failed for good.
    var count: String
    var hasFailed: Bool
    /// The number of attempts that were retried.
    var retried: String
    var retriedPath: String?
    var first: FormattedTime
    var last: FormattedTime
    var examplePath: String?
    var exampleText: String
    var tasksPath: String
    /// The query that finds all of these tasks, without its `?`, for the form that retries them.
    var query: String

    /// - Parameter span: The raw value of the `TimeRange` that was searched.
    init(_ group: FailureGroup, span: String, now: Double) {
        var fields = [(key: "state", value: "FAILURE")]
        if !group.name.isEmpty { fields.append(("name", group.name)) }
        if !group.exception.isEmpty { fields.append(("exception", group.exception)) }
        fields.append(("since", span))
        let query = Format.query(fields)

        key = "\(group.name) \(group.exception)"
        taskName = group.name.isEmpty ? "unknown task" : group.name
        exception = group.exception.isEmpty ? "unknown" : group.exception
        namePath = group.name.isEmpty ? nil : TaskNamePage.link(group.name)
        count = Format.count(group.count)
        hasFailed = group.count > 0
        retried = Format.count(group.retried)

        // The search by exception does not look inside `Retry(…)`.
        let isWrapped = RetryCause.unwrapped(group.exampleText) != group.exampleText
        let retriedFields = fields.filter { $0.key != "state" && ($0.key != "exception" || !isWrapped) }
        retriedPath = group.retried > 0 ? "/tasks\(Format.query(retriedFields))" : nil

        first = Format.time(group.first, now: now)
        last = Format.time(group.last, now: now)
        examplePath = group.exampleID.isEmpty ? nil : "/tasks/\(Format.path(group.exampleID))"
        // Celery reports `None` for `self.retry()` without an exception.
        let text = group.exception == "None" ? "retry() without an exception" : group.exampleText
        exampleText = text.isEmpty ? exception : Format.short(text, 200)
        tasksPath = "/tasks\(query)"
        self.query = String(query.dropFirst())
    }

    /// Sums up the groups, as in `3 failures and 120 retried attempts in the last hour`.
    ///
    /// - Parameter most: How many final failures were read at most.
    static func summary(_ groups: [FailureGroup], most: Int, _ range: TimeRange) -> String {
        let count = groups.reduce(0) { $0 + $1.count }
        let retried = groups.reduce(0) { $0 + $1.retried }
        let qualifier = count >= most ? "the newest " : ""
        let attempts = retried > 0 ? " and \(Format.number(retried, "retried attempt"))" : ""
        return "\(qualifier)\(Format.number(count, "failure"))\(attempts) in the \(range.words)"
    }
}
