import ChardHistory
import ChardMonitorModel

/// Failures of one task with one kind of exception, for the partial `failure.html`.
struct FailureRow: Sendable {
    var key: String
    var taskName: String
    var exception: String
    var count: String
    /// Whether there are more than one bulk retry can send.
    var isMore: Bool
    var first: FormattedTime
    var last: FormattedTime
    var examplePath: String
    var exampleText: String
    var tasksPath: String
    /// The search for all of them, for the form.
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
        count = Format.count(group.count)
        isMore = group.count > BulkTasks.most
        first = Format.time(group.first, now: now)
        last = Format.time(group.last, now: now)
        examplePath = "/tasks/\(Format.path(group.exampleID))"
        exampleText = Format.short(group.exampleText, 200)
        tasksPath = "/tasks\(query)"
        self.query = String(query.dropFirst())
    }
}
