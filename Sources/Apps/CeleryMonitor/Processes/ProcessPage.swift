import CeleryProtocol
import CeleryWorker
import ChardDurableProcesses
import ChardHistory
import ChardMonitorModel
import OrderedCollections
import ProcessEngine

/// The run of one durable process.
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
        var signals: [String]
        var newest: [Event]
        var eventsNote: String?
        var canOperate: Bool
        var canCancel: Bool
        var canRetry: Bool
    }

    static let path = "/processes/:id"
    static let template = "run-process"
    static let section: Section? = .processes
    private static let maxEvents = 100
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
        let (details, parent, children) = try await monitor.asking { engine in
            guard let details = try await monitor.redacted(engine).process(id) else { throw ProcessMissing(id: id) }
            let parent =
                if let id = details.summary.parent { try await engine.summary(of: id) } else { ProcessSummary?.none }
            var filter = ProcessFilter()
            filter.parent = details.summary.id
            let hasChildren = details.definition.steps.contains { $0.kind == "process" }
            return (details, parent, hasChildren ? try await engine.processes(filter, limit: Self.maxSubprocesses) : [])
        }
        let state = details.state
        let status = details.summary.status
        let reports = details.steps
        let events = details.changes.reduce(0) { $0 + $1.events.count }
        let command =
            "\(monitor.commands.chard) process show \(ProcessText.shellWord(details.summary.displayID)) --events"
        let signals = details.definition.steps.filter { $0.kind == "signal" }.compactMap(\.target)
        let isOver = status.isOver || state.reopenedFrom != nil
        var run = try await run(details, reports, monitor)
        run.crumbs += parent.map { [RunLink($0.name, ProcessFormat.path($0))] } ?? []
        run.related = try await related(details.summary, parent, children, monitor)
        return Model(
            run: run,
            reason: details.summary.reason,
            approvals: details.approvals.map { ApprovalCard($0, input: state.input, for: identity, monitor) },
            actions: canOperate ? reports.compactMap { StepActions($0, details) } : [],
            signals: isOver ? [] : Array(OrderedSet(signals)),
            newest: Self.events(details),
            eventsNote: events > Self.maxEvents
                ? "Showing the last \(Self.maxEvents) of \(Format.count(events)) events. To see all, run \(command)"
                : nil,
            canOperate: canOperate,
            canCancel: canOperate && !isOver && state.outcome == nil && state.ending == nil,
            canRetry: canOperate && [.stuck, .undoing, .failed, .cancelled].contains(status)
                && !reports.contains(where: \.hasExtraSuccess) && !(status.isOver && state.parent != nil)
        )
    }

    private func run(_ details: ProcessDetails, _ reports: [StepReport], _ monitor: Monitor) async throws -> Run {
        let now = Format.now
        let summary = details.summary
        let outline = try await monitor.history.outline(ofRoot: summary.id)
        let rows = ProcessSteps(details.definition, tasks: outline, now: now) {
            monitor.state(of: $0, now: now)
        }
        let steps = reports.map(rows.step)
        var view = view
        // A task's page links here by its ID, and a step with one attempt has no row for it.
        if let step = steps.first(where: { $0.children.isEmpty && $0.target != nil && $0.target?.id == view.step }) {
            view.step = step.key
        }
        let input = KeyValues(value: .map(details.state.input))
        let panels = [
            RunPanel("Input", input, otherwise: "No input."),
            RunPanel("Result", value: details.state.output),
        ]
        var run = Run(
            crumbs: [RunLink("Processes", "/processes")],
            runID: summary.displayID,
            runName: summary.name,
            runState: summary.status == .running && !details.approvals.isEmpty
                ? ProcessFormat.needsApproval : ProcessFormat.state(summary.status),
            apiState: summary.status.rawValue,
            runFacts: Self.facts(details, now),
            timeline: try await RunTimeline(steps, noun: "Step", view: view).withArguments(from: monitor.history),
            selection: try await Self.selection(view, steps, reports, monitor),
            panels: panels.compactMap { $0 }
        )
        if (2...Self.maxDrawnSteps).contains(steps.count) {
            let drawing = ProcessDrawing(details, now: now)
            run.graph = await RunGraph(dot: drawing.dot, svg: drawing.svg)
        }
        return run
    }

    private static func selection(
        _ view: RunView,
        _ steps: [RunStep],
        _ reports: [StepReport],
        _ monitor: Monitor
    ) async throws -> RunSelection? {
        guard let key = view.step else { return nil }
        for (step, report) in zip(steps, reports) {
            guard let row = step.key == key ? step : step.children.first(where: { $0.key == key }) else { continue }
            let attempt = report.runs.first { $0.id == key }
            let found = if let id = row.target?.id { try await monitor.history.task(id) } else { TaskRecord?.none }
            let task = found?.standsForProcess == true ? nil : found
            let error = attempt == nil ? ProcessFormat.error(of: report) : attempt?.error
            let result = attempt?.result ?? report.state.result
            return RunSelection(
                row,
                task: task,
                facts: [
                    RunFact("Step", attempt == nil ? nil : report.name),
                    RunFact("Does", attempt?.isCompensation == true ? task?.name : ProcessText.text(report.definition)),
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
        return nil
    }

    private func related(
        _ process: ProcessSummary,
        _ parent: ProcessSummary?,
        _ children: [ProcessSummary],
        _ monitor: Monitor
    ) async throws -> [RunRelative] {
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
        var related = parent.map { [relative("parent", $0, query: "?step=\(process.id)")] } ?? []
        if parent == nil, let start = try await monitor.history.task(process.displayID),
            start.workflowID != start.id || start.parentID != nil
        {
            let link = RunLink(Format.shortID(start.workflowID), "/workflows/\(Format.path(start.workflowID))")
            related.append(RunRelative(relation: "workflow", relativeLink: link))
        }
        return related + children.map { relative("subprocess", $0) }
    }

    private static func facts(_ details: ProcessDetails, _ now: Double) -> [RunFact] {
        let summary = details.summary
        let done = details.state.steps.values.count { [.done, .skipped].contains($0.job.status) }
        let took = max(0, (summary.ended?.secondsSince1970 ?? now) - summary.started.secondsSince1970)
        return [
            RunFact("Started", time: summary.started.secondsSince1970),
            RunFact(summary.status.isOver ? "Took" : "Age", Format.duration(took)),
            RunFact("Steps done", "\(Format.count(done)) of \(Format.count(details.definition.steps.count))"),
            RunFact("Version", summary.version, path: ProcessVersionsPage.path(summary.name, summary.version)),
            RunFact("Project", summary.project, path: summary.project.map { "/processes?project=\(Format.query($0))" }),
        ].compactMap { $0 }
    }

    private static func events(_ details: ProcessDetails) -> [Event] {
        let all = details.changes.suffix(maxEvents).flatMap { change in change.events.indices.map { (change, $0) } }
        return all.suffix(maxEvents).reversed().map { change, place in
            let event = change.events[place]
            let time = Int(change.time.microsecondsSince1970 / 1000)
            return Event(
                eventKey: "\(change.number).\(place)",
                time: Format.time(change.time.secondsSince1970),
                stepName: event.job?.description ?? "",
                what: Format.short(ProcessText.text(event, in: details.definition, at: time), 500)
            )
        }
    }
}
