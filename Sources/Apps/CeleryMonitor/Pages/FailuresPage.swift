import ChardHistory
import ChardMonitorModel

/// The page of lost tasks, and of failed tasks and retried attempts grouped by name and exception.
struct FailuresPage: Page {
    struct Model: Sendable {
        var lost: LostTasks?
        /// The choices of the time range.
        var spans: [TasksPage.Chip]
        var rows: [FailureRow]
        var summary: String
        var canOperate: Bool
        /// The queues to which the operator can send retries.
        var queueChoices: [String]
    }

    static let path = "/failures"
    static let template = "failures"
    static let section: Section? = .failures

    private let span: TimeRange
    private let canOperate: Bool

    init(_ request: PageRequest) throws(PageError) {
        span = request.value("since").flatMap(TimeRange.init(rawValue:)) ?? .day
        canOperate = !request.isReadOnly
    }

    var topics: Set<Topic> { [.tasks, .every(seconds: 15)] }

    func model(_ monitor: Monitor) async throws -> Model {
        let now = Format.now
        let groups = try await monitor.history.failures(of: span, now: now)
        return Model(
            lost: try await LostTasks(monitor, now: now),
            spans: TimeRange.allCases.map { range in
                TasksPage.Chip(
                    chipText: range.words,
                    chipClass: "",
                    chipQuery: Format.query([("since", range.rawValue)]),
                    isCurrent: range == span
                )
            },
            rows: groups.map { FailureRow($0, span: span.rawValue, now: now) },
            summary: FailureRow.summary(groups, most: History.maxFailures, span),
            canOperate: canOperate,
            queueChoices: monitor.inspector.servedQueues
        )
    }
}
