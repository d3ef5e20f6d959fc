import CeleryWorker

/// What begins where: pauses, rules that were set while workers run, and who waits for what.
struct FlowPage: Page {
    struct PauseRow: Sendable {
        var pauseID: String
        var subject: String
        var reason: String
        var who: String
        var since: FormattedTime
        var untilText: String
        var until: FormattedTime?
        var waiting: String
    }

    struct RuleRow: Sendable {
        var taskName: String
        var definition: String
    }

    struct LineRow: Sendable {
        var lineKey: String
        var taskName: String
        var tasksPath: String
        var key: String
        var queueName: String
        var queuePath: String
        var running: String
        var waiting: String
    }

    struct Model: Sendable {
        var pauses: [PauseRow]
        var rules: [RuleRow]
        var lines: [LineRow]
        var linesNote: String?
        var isEmpty: Bool
        var canOperate: Bool
    }

    static let path = "/flow"
    static let template = "flow"
    static let section: Section? = .flow
    private static let mostLines = 200

    private let canOperate: Bool

    init(_ request: PageRequest) throws(PageError) { canOperate = !request.isReadOnly }

    var topics: Set<Topic> { [.queues, .every(seconds: 5)] }

    func title(_ model: Model) -> String { "Flow" }

    func model(_ monitor: Monitor) async throws -> Model {
        let flow = try monitor.flow()
        let (pauses, rules, lines): ([Pause], [FlowControl.Rule], [FlowControl.Line])
        do {
            (pauses, rules, lines) = (try await flow.pauses(), try await flow.rules(), try await flow.lines())
        } catch {
            throw PageError.unavailable(
                "Cannot read pauses from Redis: \(error). Start Redis, or check result_backend.url."
            )
        }
        let picture = monitor.broker.picture
        func waiting(_ line: FlowControl.Line) -> Int { picture.queue(line.room)?.ready ?? 0 }
        let held = Dictionary(lines.filter { $0.task == nil }.map { ($0.key, waiting($0)) }, uniquingKeysWith: +)
        let limited = lines.filter { $0.task != nil }.sorted { (waiting($0), $1.key) > (waiting($1), $0.key) }
        let now = Format.now
        return Model(
            pauses: pauses.map { pause in
                let inQueue = pause.isOfWholeQueue ? picture.queue(pause.queue ?? "")?.ready : nil
                return PauseRow(
                    pauseID: pause.id,
                    subject: pause.subject,
                    reason: pause.reason,
                    who: pause.who,
                    since: Format.time(pause.since.secondsSince1970, now: now),
                    untilText: pause.until.map { Format.ago(now - $0.secondsSince1970) }
                        ?? "resumed",
                    until: pause.until.map { Format.time($0.secondsSince1970, now: now) },
                    waiting: Format.count(inQueue ?? held[pause.id] ?? 0)
                )
            },
            rules: rules.map { RuleRow(taskName: $0.task, definition: $0.definition) },
            lines: limited.prefix(Self.mostLines).map { line in
                LineRow(
                    lineKey: "\(line.queue) \(line.task ?? "") \(line.key)",
                    taskName: line.task ?? "",
                    tasksPath: "/tasks\(Format.query([("name", line.task ?? "")]))",
                    key: line.key.isEmpty ? "(all)" : line.key,
                    queueName: line.queue,
                    queuePath: "/queues/\(Format.path(line.queue))",
                    running: Format.count(line.running),
                    waiting: Format.count(waiting(line))
                )
            },
            linesNote: limited.count > Self.mostLines
                ? "Showing the \(Self.mostLines) longest of \(Format.count(limited.count))." : nil,
            isEmpty: pauses.isEmpty && rules.isEmpty && limited.isEmpty,
            canOperate: canOperate
        )
    }
}
