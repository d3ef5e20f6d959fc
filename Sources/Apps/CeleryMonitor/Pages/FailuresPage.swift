/// What fails, and why: failed tasks by their name and exception.
struct FailuresPage: Page {
    struct Model: Sendable {
        var spans: [TasksPage.Chip]
        var rows: [FailureRow]
        var summary: String
        var isEmpty: Bool
        var canOperate: Bool
        var mostAtOnce: String
        var queueChoices: [String]
    }

    static let path = "/failures"
    static let template = "failures"
    static let section: Section? = .failures

    private let span: (key: String, text: String, length: Double)
    private let canOperate: Bool

    init(_ request: PageRequest) throws(PageError) {
        let key = request.value("since") ?? "24h"
        span = TaskSearch.spans.first { $0.key == key } ?? TaskSearch.spans[3]
        canOperate = !request.isReadOnly
    }

    var topics: Set<Topic> { [.tasks, .every(seconds: 15)] }

    func title(_ model: Model) -> String { "Failures" }

    func model(_ monitor: Monitor) async throws -> Model {
        let now = Format.now
        let groups = try await monitor.history.failures(of: span, now: now)
        let count = groups.reduce(0) { $0 + $1.count }
        return Model(
            spans: TaskSearch.spans.map {
                TasksPage.Chip(
                    chipText: $0.text,
                    chipClass: "",
                    chipQuery: Format.query([("since", $0.key)]),
                    isCurrent: $0.key == span.key
                )
            },
            rows: groups.map { FailureRow($0, span: span.key, now: now) },
            summary:
                "\(count >= History.mostFailures ? "the newest " : "")\(Format.number(count, "failure")) in the "
                + "\(span.text)",
            isEmpty: groups.isEmpty,
            canOperate: canOperate,
            mostAtOnce: Format.count(BulkTasks.most),
            queueChoices: monitor.inspector.servedQueues
        )
    }
}
