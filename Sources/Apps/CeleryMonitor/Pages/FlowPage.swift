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
        /// Resuming a queue also restores it on Celery workers.
        var wholeQueue: String?
        var reason: String
        var who: String
        var since: FormattedTime
        var untilText: String
        var until: FormattedTime?
        var waiting: String
        var ignoredText: String?
    }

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

    struct LineRow: Sendable {
        var lineKey: String
        var taskName: String
        /// Nil for a line with tasks of any name.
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
    private static let mostLines = 200

    private let canOperate: Bool

    init(_ request: PageRequest) throws(PageError) { canOperate = !request.isReadOnly }

    var topics: Set<Topic> { [.queues, .workers, .every(seconds: 5)] }

    func model(_ monitor: Monitor) async throws -> Model {
        let flow = try monitor.flow()
        let rules: [FlowControl.Rule]
        do {
            rules = try await monitor.ask(.redis) {
                // A pause from the command line shows at once.
                await monitor.holds.look(unlessNewerThan: 1)
                return try await flow.rules()
            }
        } catch {
            throw PageError.unavailable(
                "Cannot read pauses from Redis: \(error). Start Redis, or check result_backend.url."
            )
        }
        let tasks = try? await monitor.ask(.workers) { await monitor.catalog.all() }
        let held = monitor.holds.current
        return Model(
            pauses: held.pauses.map { PauseRow($0.pause, count: $0.count, monitor) },
            rules: rules.map { RuleRow(taskName: $0.task, definition: $0.definition) },
            declared: (tasks ?? []).compactMap { DeclaredRow($0) },
            lines: held.lines.prefix(Self.mostLines).map { line in
                LineRow(
                    lineKey: "\(line.queue) \(line.task) \(line.key)" + (line.reason == .slot ? "" : " \(line.reason)"),
                    taskName: line.task,
                    tasksPath: line.task.isEmpty ? nil : TaskNamePage.link(line.task),
                    key: line.key.isEmpty ? "(all)" : line.key == "due" ? "(due)" : line.key,
                    reason: line.reasonText,
                    queueName: line.queue,
                    queuePath: "/queues/\(Format.path(line.queue))",
                    running: line.reason == .slot ? Format.count(line.running) : "–",
                    waiting: Format.count(line.count)
                )
            },
            linesNote: held.lines.count > Self.mostLines
                ? "Showing the \(Self.mostLines) longest of \(Format.count(held.lines.count))." : nil,
            isEmpty: held.isEmpty && rules.isEmpty,
            canOperate: canOperate
        )
    }
}

extension FlowPage.DeclaredRow {
    /// Nil for a task without limits.
    init?(_ task: TaskDescription) {
        func key(_ rule: CeleryValue, _ word: String) -> String {
            let names = rule["key"]?.arrayValue?.compactMap(\.stringValue) ?? []
            return names.isEmpty ? "" : " \(word) \(names.joined(separator: ", "))"
        }
        func time(_ value: CeleryValue?) -> String? { Format.duration(value?.doubleValue) }
        func name(_ rule: CeleryValue) -> String { rule["name"]?.stringValue.map { ", shared as \($0)" } ?? "" }
        var parts: [String] = []
        if let rule = task.flow["concurrency"], let limit = rule["limit"]?.intValue {
            parts.append("concurrency \(Format.count(limit))\(key(rule, "per"))\(name(rule))")
        }
        if let rule = task.flow["throttle"] {
            let rates = (rule["rate"]?.arrayValue ?? []).compactMap(\.stringValue).joined(separator: " and ")
            let cost = rule["cost"]?.stringValue ?? rule["cost"]?.intValue.flatMap { $0 == 1 ? nil : Format.count($0) }
            let words = ["throttle", rates].filter { !$0.isEmpty }.joined(separator: " ")
            parts.append("\(words)\(key(rule, "per"))\(cost.map { ", cost \($0)" } ?? "")\(name(rule))")
        }
        if let rule = task.flow["fair"] { parts.append("fair\(key(rule, "by"))") }
        if let rule = task.flow["unique"] {
            let stage = rule["while"]?.stringValue ?? ""
            let span =
                stage == "period" ? time(rule["for"]).map { " for \($0)" } : stage.isEmpty ? nil : " while \(stage)"
            parts.append("unique\(key(rule, "by"))\(span ?? "")")
        }
        if let rule = task.flow["debounce"], let wait = time(rule["wait"]) {
            parts.append(
                "debounce \(wait)\(key(rule, "per"))" + (time(rule["at_most"]).map { ", at most \($0)" } ?? "")
            )
        }
        if let rate = task.options["rate_limit"]?.stringValue { parts.append("rate limit \(rate)") }
        guard !parts.isEmpty else { return nil }
        self.init(
            taskName: task.name,
            taskPath: TaskNamePage.link(task.name),
            limits: Format.short(parts.joined(separator: " · "), 500)
        )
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
