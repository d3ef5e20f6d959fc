import CeleryProtocol
import CeleryWorker
import ChardDurableProcesses
import ChardHistory
import ChardMonitorModel
import OrderedCollections
import ProcessEngine

/// The page of one durable process.
struct ProcessPage: Page {
    struct Event: Sendable {
        var eventKey: String
        var time: FormattedTime
        var stepName: String
        var what: String
    }

    struct Model: Sendable {
        var run: Run
        var reason: String?
        var approvals: [ApprovalCard]
        var actions: [StepActions]
        /// The names of the signals that can be sent.
        var signals: [String]
        /// The latest events, the newest first.
        var newest: [Event]
        var eventsNote: String?
        var canOperate: Bool
        var canCancel: Bool
        var canRetry: Bool
    }

    /// A process with its parent and its first subprocesses.
    private struct Family: Sendable {
        var details: ProcessDetails
        var parent: ProcessSummary?
        var children: [ProcessSummary] = []
    }

    static let path = "/processes/:id"
    static let template = "run-process"
    static let section: Section? = .processes
    private static let maxEvents = 100
    private static let maxEventLength = 500
    private static let maxSubprocesses = 10
    /// A larger graph is unreadable, and slow to lay out.
    private static let maxDrawnSteps = 100

    private let id: String
    private let view: RunView
    private let canOperate: Bool
    private let identity: Identity

    init(_ request: PageRequest) throws(PageError) {
        id = try request.parameter("id")
        view = RunView(request)
        canOperate = !request.isReadOnly
        identity = request.identity
    }

    var topics: Set<Topic> { [.every(seconds: 2)] }

    func title(_ model: Model) -> String { "\(model.run.runName) \(Format.shortID(model.run.runID))" }

    func model(_ monitor: Monitor) async throws -> Model {
        let family = try await monitor.withProcessEngine { try await readFamily(from: $0, monitor: monitor) }
        let details = family.details
        let reports = details.steps
        let state = details.state
        let signals = details.definition.steps.filter { $0.kind == "signal" }.compactMap(\.target)
        let isOver = details.summary.status.isOver || state.reopenedFrom != nil
        let eventsNote = Self.eventsNote(details, commands: monitor.commands)

        var run = try await run(of: details, reports: reports, monitor: monitor)
        if let parent = family.parent { run.crumbs.append(RunLink(parent.name, ProcessFormat.path(parent))) }
        run.related = try await Self.relatives(in: family, history: monitor.history)

        return Model(
            run: run,
            reason: details.summary.reason,
            approvals: details.approvals.map { ApprovalCard($0, input: state.input, for: identity, monitor) },
            actions: canOperate ? reports.compactMap { StepActions($0, details) } : [],
            signals: isOver ? [] : Array(OrderedSet(signals)),
            newest: Self.events(details),
            eventsNote: eventsNote,
            canOperate: canOperate,
            canCancel: canOperate && !isOver && state.outcome == nil && state.ending == nil,
            canRetry: canOperate && Self.isRetryable(details, reports: reports)
        )
    }

    private func readFamily(from engine: ProcessEngine, monitor: Monitor) async throws -> Family {
        guard let details = try await monitor.redacted(engine).process(id) else { throw ProcessMissing(id: id) }

        var family = Family(details: details)
        if let parentID = details.summary.parent { family.parent = try await engine.summary(of: parentID) }
        if details.definition.steps.contains(where: { $0.kind == "process" }) {
            var filter = ProcessFilter()
            filter.parent = details.summary.id
            family.children = try await engine.processes(filter, limit: Self.maxSubprocesses)
        }
        return family
    }

    private static func isRetryable(_ details: ProcessDetails, reports: [StepReport]) -> Bool {
        let status = details.summary.status
        guard [.stuck, .undoing, .failed, .cancelled].contains(status) else { return false }
        let isEndedSubprocess = status.isOver && details.state.parent != nil
        return !isEndedSubprocess && !reports.contains(where: \.hasExtraSuccess)
    }

    /// A note on how to see all events, or nil if the page shows them all.
    private static func eventsNote(_ details: ProcessDetails, commands: AppCommands) -> String? {
        let count = details.changes.reduce(0) { $0 + $1.events.count }
        guard count > maxEvents else { return nil }
        let command = "\(commands.chard) process show \(ProcessText.shellWord(details.summary.displayID)) --events"
        return "Showing the last \(maxEvents) of \(Format.count(count)) events. To see all, run \(command)"
    }

    private func run(of details: ProcessDetails, reports: [StepReport], monitor: Monitor) async throws -> Run {
        let now = Format.now
        let summary = details.summary
        let outline = try await monitor.history.outline(ofRoot: summary.id)
        let rows = ProcessSteps(details.definition, tasks: outline, now: now) {
            monitor.state(of: $0, now: now)
        }
        let steps = reports.map(rows.step)

        let view = self.view(of: steps)

        let input = KeyValues(value: .map(details.state.input))
        let panels = [
            RunPanel("Input", input, otherwise: "No input."),
            RunPanel("Result", value: details.state.output),
        ]
        let needsApproval = summary.status == .running && !details.approvals.isEmpty
        var run = Run(
            crumbs: [RunLink("Processes", "/processes")],
            runID: summary.displayID,
            runName: summary.name,
            runState: needsApproval ? ProcessFormat.needsApproval : ProcessFormat.state(summary.status),
            apiState: summary.status.rawValue,
            runFacts: Self.facts(of: details, now: now),
            timeline: try await RunTimeline(steps, noun: "Step", view: view).withArguments(from: monitor.history),
            selection: try await Self.selection(in: view, steps: steps, reports: reports, monitor: monitor),
            panels: panels.compactMap { $0 }
        )

        if (2...Self.maxDrawnSteps).contains(steps.count) {
            let drawing = ProcessDrawing(details, now: now)
            run.graph = await RunGraph(dot: drawing.dot, svg: drawing.svg)
        }
        return run
    }

    /// The requested view. A task's page links here by the task's ID, but a step with one attempt has no row for it, so
    /// the step is selected instead.
    private func view(of steps: [RunStep]) -> RunView {
        guard let selected = view.step else { return view }
        guard let step = steps.first(where: { $0.children.isEmpty && $0.target?.id == selected }) else { return view }
        var adjusted = view
        adjusted.step = step.key
        return adjusted
    }

    /// The details of the step or attempt that the reader has selected, if any.
    private static func selection(
        in view: RunView,
        steps: [RunStep],
        reports: [StepReport],
        monitor: Monitor
    ) async throws -> RunSelection? {
        guard let key = view.step else { return nil }
        for (step, report) in zip(steps, reports) {
            guard let row = step.key == key ? step : step.children.first(where: { $0.key == key }) else { continue }
            return try await selection(of: row, report: report, view: view, monitor: monitor)
        }
        return nil
    }

    /// - Parameter row: The row of the step in `report`, or of one of its attempts.
    private static func selection(
        of row: RunStep,
        report: StepReport,
        view: RunView,
        monitor: Monitor
    ) async throws -> RunSelection {
        let task = try await Self.task(of: row, in: monitor.history)
        let attempt = report.runs.first { $0.id == row.key }
        let isCompensation = attempt?.isCompensation ?? false
        let error = if let attempt { attempt.error } else { ProcessFormat.error(of: report) }
        let result = attempt?.result ?? report.state.result
        return RunSelection(
            row,
            task: task,
            facts: [
                RunFact("Step", attempt == nil ? nil : report.name),
                RunFact("Does", isCompensation ? task?.name : ProcessText.text(report.definition)),
                RunFact.queue(task?.queue == nil ? report.queue : nil),
            ],
            panels: [
                RunPanel(error: error),
                task.flatMap { RunPanel.input(of: $0, monitor.redaction) },
                RunPanel("Result", value: result),
            ],
            view: view
        )
    }

    /// The task that a row has run. The task that only starts a subprocess does not count.
    private static func task(of row: RunStep, in history: History) async throws -> TaskRecord? {
        guard let id = row.target?.id, let task = try await history.task(id) else { return nil }
        return task.standsForProcess ? nil : task
    }

    /// Links to the parent process or the workflow that started this one, and to its subprocesses.
    private static func relatives(in family: Family, history: History) async throws -> [RunRelative] {
        func relative(_ relation: String, _ other: ProcessSummary, query: String = "") -> RunRelative {
            RunRelative(
                relation: relation,
                relativeLink: RunLink(
                    "\(other.name) \(ProcessFormat.shortID(other))",
                    ProcessFormat.path(other) + query
                ),
                relativeState: ProcessFormat.state(other.status)
            )
        }

        let process = family.details.summary
        var relatives: [RunRelative] = []
        if let parent = family.parent {
            relatives.append(relative("parent", parent, query: "?step=\(process.id)"))
        } else if let link = try await workflowLink(of: process, in: history) {
            relatives.append(RunRelative(relation: "workflow", relativeLink: link))
        }
        return relatives + family.children.map { relative("subprocess", $0) }
    }

    /// The link to the workflow whose task has started the process. Nil if that task is no part of a larger workflow.
    private static func workflowLink(of process: ProcessSummary, in history: History) async throws -> RunLink? {
        guard let start = try await history.task(process.displayID) else { return nil }
        guard start.workflowID != start.id || start.parentID != nil else { return nil }
        return RunLink(Format.shortID(start.workflowID), "/workflows/\(Format.path(start.workflowID))")
    }

    private static func facts(of details: ProcessDetails, now: Double) -> [RunFact] {
        let summary = details.summary
        let done = details.state.steps.values.count { [.done, .skipped].contains($0.job.status) }
        let duration = max(0, (summary.ended?.secondsSince1970 ?? now) - summary.started.secondsSince1970)
        return [
            RunFact("Started", time: summary.started.secondsSince1970),
            RunFact(summary.status.isOver ? "Took" : "Age", Format.duration(duration)),
            RunFact("Steps done", "\(Format.count(done)) of \(Format.count(details.definition.steps.count))"),
            RunFact("Version", summary.version, path: ProcessVersionsPage.path(summary.name, summary.version)),
            RunFact("Project", summary.project, path: summary.project.map { "/processes?project=\(Format.query($0))" }),
        ].compactMap { $0 }
    }

    private static func events(_ details: ProcessDetails) -> [Event] {
        let all = details.changes.suffix(maxEvents).flatMap { change in change.events.indices.map { (change, $0) } }
        return all.suffix(maxEvents).reversed().map { change, index in
            let event = change.events[index]
            let milliseconds = Int(change.time.microsecondsSince1970 / 1000)
            return Event(
                eventKey: "\(change.number).\(index)",
                time: Format.time(change.time.secondsSince1970),
                stepName: event.job?.description ?? "",
                what: Format.short(ProcessText.text(event, in: details.definition, at: milliseconds), maxEventLength)
            )
        }
    }
}
