import ChardHistory
import ChardMonitorModel

/// All queues: how deep they are, what goes in and out, who consumes them.
struct QueuesPage: Page {
    struct Row: Sendable {
        var row: QueueRow
        var counts: [QueueStates.Count]
    }

    struct Model: Sendable {
        var figures: [Figure]
        var countsNote: String?
        var queues: [Row]
        var problem: String?
        var advice: String?
        /// Queues of Celery's machinery that are not shown.
        var hiddenText: String?
        var showsAll: Bool
        var asOf: FormattedTime?
    }

    static let path = "/queues"
    static let template = "queues"
    static let section: Section? = .queues

    private let showsAll: Bool

    init(_ request: PageRequest) throws(PageError) { showsAll = request.value("all") == "1" }

    var topics: Set<Topic> { [.queues] }

    func model(_ monitor: Monitor) async throws -> Model {
        let picture = monitor.broker.picture
        let shown = picture.queues.filter { showsAll || !QueueNaming.isInternal($0.name) }
        let work = shown.filter { !$0.isDeadLetters || showsAll }
        let depths = await QueueDepths(monitor, range: .hour)
        let states = await QueueStates(monitor)
        let hidden = picture.queues.count - shown.count
        return Model(
            figures: states.figures(of: shown.filter { !$0.isDeadLetters && !QueueNaming.isInternal($0.name) }),
            countsNote: states.note(for: work),
            queues: work.prefix(500).map {
                Row(row: QueueRow($0, in: picture, spark: depths.spark($0.name)), counts: states.cells(of: $0))
            },
            problem: picture.problem,
            advice: picture.advice,
            hiddenText: hidden > 0 ? Format.number(hidden, "internal queue") : nil,
            showsAll: showsAll,
            asOf: Format.time(picture.time > 0 ? picture.time : nil)
        )
    }
}
