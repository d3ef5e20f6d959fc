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

    private static let maxExampleLength = 200

    /// - Parameter span: The raw value of the `TimeRange` that was searched.
    init(_ group: FailureGroup, span: String, now: Double) {
        key = "\(group.name) \(group.exception)"
        taskName = group.name.isEmpty ? "unknown task" : group.name
        exception = group.exception.isEmpty ? "unknown" : group.exception
        exampleText = Self.exampleText(of: group) ?? exception
        count = Format.count(group.count)
        hasFailed = group.count > 0
        retried = Format.count(group.retried)
        first = Format.time(group.first, now: now)
        last = Format.time(group.last, now: now)

        let failedQuery = Self.failedTasksQuery(for: group, span: span)
        query = String(failedQuery.dropFirst())
        tasksPath = "/tasks\(failedQuery)"
        retriedPath = group.retried > 0 ? "/tasks\(Self.retriedTasksQuery(for: group, span: span))" : nil
        namePath = group.name.isEmpty ? nil : TaskNamePage.link(group.name)
        examplePath = group.exampleID.isEmpty ? nil : "/tasks/\(Format.path(group.exampleID))"
    }

    /// The error of the group's example task, or nil if it has no text.
    private static func exampleText(of group: FailureGroup) -> String? {
        // Celery reports `None` for `self.retry()` without an exception.
        if group.exception == "None" { return "retry() without an exception" }
        return group.exampleText.isEmpty ? nil : Format.short(group.exampleText, maxExampleLength)
    }

    private static func failedTasksQuery(for group: FailureGroup, span: String) -> String {
        tasksQuery(state: "FAILURE", name: group.name, exception: group.exception, span: span)
    }

    private static func retriedTasksQuery(for group: FailureGroup, span: String) -> String {
        // The search by exception does not look inside `Retry(…)`.
        let isWrapped = RetryCause.unwrapped(group.exampleText) != group.exampleText
        return tasksQuery(name: group.name, exception: isWrapped ? "" : group.exception, span: span)
    }

    /// A query for the Tasks page, with its `?`. Empty values are left out.
    private static func tasksQuery(state: String = "", name: String, exception: String, span: String) -> String {
        let filters = [(key: "state", value: state), (key: "name", value: name), (key: "exception", value: exception)]
        return Format.query(filters.filter { !$0.value.isEmpty } + [(key: "since", value: span)])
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
