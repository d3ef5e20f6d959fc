import CeleryProtocol
import CeleryWorker
import ChardAdmin
import ChardAlerts
import ChardMonitorModel
import OrderedCollections

/// Pauses, runtime rules and parked tasks.
struct FlowPage: Page {
    struct PauseRow: Sendable {
        var pauseID: String
        var subject: String
        /// The queue, if the pause covers all of it. Resuming a queue also restores it on Celery workers.
        var wholeQueue: String?
        var reason: String
        var who: String
        var since: FormattedTime
        var untilText: String
        var until: FormattedTime?
        var waiting: String
        /// A warning that Celery workers ignore the pause.
        var ignoredText: String?
    }

    /// A server that tasks wait for.
    struct ServerRow: Sendable {
        var serverName: String
        var cause: String
        var queueNames: String
        var remedy: String
    }

    /// A rule that was set at runtime.
    struct RuleRow: Sendable {
        var taskName: String
        var definition: String
    }

    /// The limits that are in effect for a task, as its workers report them.
    struct DeclaredRow: Sendable {
        var taskName: String
        var taskPath: String
        var limits: String
    }

    /// The parked tasks that wait for the same limit and key.
    struct LineRow: Sendable {
        var lineKey: String
        var taskName: String
        /// The link to the task's page, or nil for a line with tasks of any name.
        var tasksPath: String?
        var key: String
        var reason: String
        var queueName: String
        var queuePath: String
        var running: String
        var waiting: String
    }

    struct Model: Sendable {
        var pauses: [PauseRow]
        var servers: [ServerRow] = []
        var rules: [RuleRow]
        var declared: [DeclaredRow]
        var lines: [LineRow]
        var linesNote: String?
        var isEmpty: Bool
        var canOperate: Bool
    }

    static let path = "/flow"
    static let template = "flow"
    static let section: Section? = .flow
    private static let maxLines = 200

    private let canOperate: Bool

    init(_ request: PageRequest) throws(PageError) { canOperate = !request.isReadOnly }

    var topics: Set<Topic> { [.queues, .workers, .every(seconds: 5)] }

    func model(_ monitor: Monitor) async throws -> Model {
        let flow = try monitor.flow()
        let rules: [FlowControl.Rule]
        do {
            rules = try await monitor.ask(.redis) {
                // A pause from the command line shows at once.
                await monitor.holds.refresh(unlessNewerThan: 1)
                return try await flow.rules()
            }
        } catch {
            throw PageError.unavailable(
                "Cannot read pauses from Redis: \(error). Start Redis, or check result_backend.url."
            )
        }

        let tasks = try? await monitor.ask(.workers) { await monitor.catalog.all() }
        let held = monitor.holds.current
        let truncationNote = "Showing the \(Self.maxLines) longest of \(Format.count(held.lines.count))."
        return Model(
            pauses: held.pauses.map { PauseRow($0.pause, count: $0.count, monitor) },
            servers: ServerRow.rows(of: held),
            rules: rules.map { RuleRow(taskName: $0.task, definition: $0.definition) },
            declared: (tasks ?? []).compactMap { DeclaredRow($0) },
            lines: held.lines.prefix(Self.maxLines).map { LineRow($0) },
            linesNote: held.lines.count > Self.maxLines ? truncationNote : nil,
            isEmpty: held.isEmpty && rules.isEmpty,
            canOperate: canOperate
        )
    }
}

extension FlowPage.LineRow {
    fileprivate init(_ line: HeldCounts.Line) {
        let key =
            switch line.key {
            case "": "(all)"
            case "due": "(due)"
            default: line.key
            }
        let reason = line.reason == .server ? line.reasonText : line.reason.rawValue
        self.init(
            lineKey: "\(line.queue) \(line.task) \(line.key)" + (line.reason == .slot ? "" : " \(reason)"),
            taskName: line.task,
            tasksPath: line.task.isEmpty ? nil : TaskNamePage.link(line.task),
            key: key,
            reason: line.reasonText,
            queueName: line.queue,
            queuePath: "/queues/\(Format.path(line.queue))",
            running: line.reason == .slot ? Format.count(line.running) : "–",
            waiting: Format.count(line.count)
        )
    }
}

extension FlowPage.ServerRow {
    /// - Parameter queue: If given, only the servers that its tasks wait for are listed.
    static func rows(of held: HeldCounts, queue: String? = nil) -> [Self] {
        let shown = held.queuesByBottleneck.filter { queue.map($0.queues.contains) ?? true }
        return shown.map { bottleneck, queues in
            Self(
                serverName: bottleneck.server,
                cause: bottleneck.cause.rawValue,
                queueNames: queues.joined(separator: ", "),
                remedy: bottleneck.remedySentence
            )
        }
    }
}

extension FlowPage.PauseRow {
    init(_ pause: Pause, count: Int, _ monitor: Monitor, now: Double = Format.now) {
        self.init(
            pauseID: pause.id,
            subject: pause.subject,
            wholeQueue: pause.isOfWholeQueue ? pause.queue : nil,
            reason: pause.reason,
            who: pause.who,
            since: Format.time(pause.since.secondsSince1970, now: now),
            untilText: pause.until.map { Format.ago(now - $0.secondsSince1970) } ?? "resumed",
            until: pause.until.map { Format.time($0.secondsSince1970, now: now) },
            waiting: Format.count(count),
            ignoredText: monitor.ignoring(pause)?.text
        )
    }
}
