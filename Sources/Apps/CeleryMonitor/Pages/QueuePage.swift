import CeleryProtocol
import CeleryWorker
import ChardAdmin
import ChardAlerts
import ChardHistory
import ChardMonitorModel

/// One queue: its depth and rates over time, who consumes it, what the broker knows of it, and what can be done.
struct QueuePage: Page {
    struct Consumer: Sendable {
        var workerName: String
        var workerPath: String
        var workerState: String
        var workerKind: String
    }

    struct Model: Sendable {
        var row: QueueRow
        var figures: [Figure]
        var countsNote: String?
        var flowText: String
        /// Pauses of some of its tasks.
        var pauses: [FlowPage.PauseRow]
        var servers: [FlowPage.ServerRow] = []
        var ranges: [TimeRange.Choice]
        var charts: [ChartModel]
        var changes: Changes?
        var consumersHere: [Consumer]
        var consumersNote: String
        /// Why Chard's workers get few of its tasks.
        var sharingNote: String?
        var isAlone: Bool
        var details: FactGroup
        var arguments: FactGroup?
        var policy: FactGroup?
        var pausedText: String?
        var pausedOthers: String?
        var problem: String?
        var advice: String?
        var canOperate: Bool
        var tasksPath: String
    }

    static let path = "/queues/:name"
    static let template = "queue"
    static let section: Section? = .queues
    /// Consumers that are named at most; all are counted.
    private static let mostListed = 200

    private let name: String
    private let range: TimeRange
    private let canOperate: Bool

    init(_ request: PageRequest) throws(PageError) {
        name = try request.parameter("name")
        range = TimeRange(request)
        canOperate = !request.isReadOnly
    }

    var topics: Set<Topic> { [.queues, .workers] }

    func title(_ model: Model) -> String { "Queue \(name)" }

    func model(_ monitor: Monitor) async throws -> Model {
        let picture = monitor.broker.picture
        guard let queue = picture.queue(name) else {
            throw PageError.notFound(
                picture.time > 0
                    ? "The broker has no queue \(name). The first worker or producer that uses it will create it."
                    : "The broker has not responded yet. \(picture.problem ?? "")"
            )
        }
        let paused = monitor.broker.paused.all[name]
        // Workers that begin to consume what is paused are to be seen soon.
        let reports = monitor.inspector.known(age: paused == nil ? 15 : 3)
        let claiming = reports.filter { $0.value.queueNames?.contains(name) == true }.keys.sorted()
        let states = await QueueStates(monitor)
        return Model(
            row: QueueRow(queue, in: picture),
            figures: states.figures(of: [queue], name: name),
            countsNote: states.note(for: [queue]),
            flowText: flow(queue, picture),
            pauses: states.held.pauses.filter { !$0.pause.isOfWholeQueue && $0.queues[name] ?? 0 > 0 }.map {
                FlowPage.PauseRow($0.pause, count: $0.queues[name] ?? 0, monitor)
            },
            servers: FlowPage.ServerRow.rows(of: states.held, queue: name),
            ranges: range.choices(),
            charts: await charts(monitor),
            changes: try await Changes(monitor, range, of: name),
            consumersHere: claiming.prefix(Self.mostListed).map { consumer($0, monitor) },
            consumersNote: picture.redis == nil ? note(queue, claiming) : redisNote(queue),
            sharingNote: FindingRules.sharing([queue]).map { "\($0.text) \($0.advice)" },
            isAlone: queue.hasNoConsumer && claiming.isEmpty && paused == nil,
            details: details(queue, monitor, consumers: claiming.compactMap { reports[$0] }),
            arguments: group("Arguments", queue.arguments),
            policy: group("Policy \(queue.policy ?? "")", queue.effectivePolicy),
            pausedText: paused.map { paused in
                "Paused by \(paused.who) \(Format.ago(Format.now - paused.since))"
                    + (paused.reason.map { $0.isEmpty ? "" : ": \(monitor.redaction.text($0))" } ?? "") + "; "
                    + (paused.until.map { "it resumes \(Format.ago(Format.now - $0))" }
                        ?? "\(Format.number(paused.consumers.count, "worker")) will consume it when resumed") + "."
            },
            pausedOthers: paused.flatMap { _ in
                claiming.isEmpty
                    ? nil : "Still consumed by \(claiming.prefix(5).joined(separator: ", ")). Pause it again."
            },
            problem: picture.problem,
            advice: picture.advice,
            canOperate: canOperate,
            tasksPath: "/tasks\(Format.query([("queue", name)]))"
        )
    }

    /// The broker's view in one line.
    private func flow(_ queue: QueuePicture, _ picture: BrokerPicture) -> String {
        let row = QueueRow(queue, in: picture)
        var parts = [queue.consumersWords, "\(row.ready) ready"]
        parts += [row.outlook, queue.unacknowledgedWords].compactMap(\.self)
        if let delayed = queue.delayed, delayed > 0 { parts.append("\(Format.count(delayed)) delayed") }
        if queue.knowsRates { parts += ["in \(row.inRate)", "out \(row.outRate)"] }
        if queue.oldest != nil { parts.append("oldest \(queue.oldestIsAtLeast ? "at least " : "")\(row.oldest)") }
        return parts.joined(separator: " · ")
    }

    private func charts(_ monitor: Monitor) async -> [ChartModel] {
        let depths = await QueueDepths(monitor, range: range, queue: name)
        return [
            ChartModel(
                "Messages",
                note: range.words,
                kind: .area,
                stacked: true,
                times: depths.times,
                series: [
                    .init(name: "ready", color: "series-1", values: depths.values(name) { Double($0.ready) }),
                    .init(
                        name: "unacknowledged",
                        color: "series-3",
                        values: depths.values(name) { $0.unacknowledged.map(Double.init) }
                    ),
                ]
            ),
            ChartModel(
                "Rates",
                note: range.words,
                kind: .line,
                unit: "/s",
                times: depths.times,
                series: [
                    .init(name: "in", color: "series-1", values: depths.values(name) { $0.published }),
                    .init(name: "out", color: "series-3", values: depths.values(name) { $0.delivered }),
                ]
            ),
        ]
    }

    private func consumer(_ worker: String, _ monitor: Monitor) -> Consumer {
        let status = monitor.fleet.worker(worker)
        let isGone = status.map { !$0.isAlive } ?? false
        return Consumer(
            workerName: worker,
            workerPath: "/workers/\(Format.path(worker))",
            workerState: isGone ? "offline" : status == nil ? "responding" : "alive",
            workerKind: isGone ? "off" : "good"
        )
    }

    /// The broker counts connections, workers say their names: both are told.
    private func note(_ queue: QueuePicture, _ claiming: [String]) -> String {
        let broker = "The broker reports \(Format.number(queue.consumers, "consumer"))"
        if claiming.count == queue.consumers {
            return claiming.isEmpty ? "This queue has no consumers." : "\(broker), and the workers report the same."
        }
        if claiming.isEmpty { return "\(broker), but no worker has reported consuming this queue yet." }
        return "\(broker), but the queue is listed by \(Format.number(claiming.count, "worker"))."
    }

    private func redisNote(_ queue: QueuePicture) -> String {
        let celery = queue.celeryConsumers.count
        let chard = Format.number(queue.consumers - celery, "Chard worker")
        if celery > 0 {
            let others = queue.consumers > celery ? " and \(chard)" : ""
            return "Consumed by \(Format.number(celery, "Celery worker"))\(others). Redis does not count what "
                + "Celery workers take from each queue, so its rates are unknown."
        }
        guard queue.knowsConsumers else {
            return "Consumed by \(chard). Redis does not list Celery workers, and not all have reported their queues."
        }
        return queue.consumers == 0 ? "This queue has no consumers." : "Consumed by \(chard)."
    }

    private func details(_ queue: QueuePicture, _ monitor: Monitor, consumers: [WorkerReport]) -> FactGroup {
        // A worker's prefetch is the sum over its queues, and so is a Celery worker's concurrency.
        let slots = consumers.map { $0.stats?["chard"]?["slots"]?[name]?.intValue ?? WorkerStats($0).slots }
        let prefetch = consumers.map { $0.queueNames?.count == 1 ? WorkerStats($0).prefetch : nil }
        let configured = monitor.celery.configuration.catalogue[name]
        let routes = configured?.routes.map(\.text).joined(separator: ", ")
        return FactGroup(
            "Details",
            [
                ("Type", queue.type),
                ("Size", queue.bytes.map { Format.bytes($0) }),
                ("Broker state", queue.state),
                ("Leader", queue.leader),
                ("Replicas", queue.members.isEmpty ? nil : queue.members.joined(separator: ", ")),
                ("In sync", queue.members.isEmpty ? nil : queue.synchronized.joined(separator: ", ")),
                ("Durable", monitor.broker.redis != nil ? nil : queue.isDurable ? "yes" : "no"),
                ("Priority", configured.map { "\($0.priority)" }),
                ("Routes", routes.flatMap { $0.isEmpty ? nil : $0 }),
                ("Routing key", configured?.routingKey),
                ("Concurrency per worker", Self.span(slots)),
                ("Prefetch per worker", prefetch.contains(0) ? nil : Self.span(prefetch)),
            ]
        )
    }

    /// `4` or `2 to 8`; nil unless every worker's figure is known.
    private static func span(_ figures: [Int?]) -> String? {
        let known = figures.compactMap { $0 }
        guard known.count == figures.count, let low = known.min(), let high = known.max() else { return nil }
        return low == high ? Format.count(low) : "\(Format.count(low)) to \(Format.count(high))"
    }

    private func group(_ title: String, _ arguments: [QueuePicture.Argument]) -> FactGroup? {
        arguments.isEmpty ? nil : FactGroup(title, arguments.map { ($0.name, Format.short($0.value, 300)) })
    }
}
