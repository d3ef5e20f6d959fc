import CeleryProtocol
import CeleryWorker
import ChardHistory
import ChardMonitorModel
import OrderedCollections
import ProcessEngine

/// The run of a chain, a group or a chord.
struct WorkflowPage: Page {
    struct Model: Sendable {
        var run: Run
        var tasksPath: String
        /// Set if its tasks are the steps of a durable process.
        var processPath: String?
        var notes: [String]
    }

    static let path = "/workflows/:root"
    static let template = "run-workflow"
    static let section: Section? = .workflows

    /// How many chord bodies, durable processes or groups are looked up.
    private static let maxLookups = 100

    private let root: String
    private let view: RunView

    init(_ request: PageRequest) throws(PageError) {
        root = try request.parameter("root")
        view = RunView(request)
    }

    var topics: Set<Topic> { [.tasks, .every(seconds: 10)] }

    func title(_ model: Model) -> String { "Workflow \(model.run.runName)" }

    func model(_ monitor: Monitor) async throws -> Model {
        let now = Format.now
        var outline = try await monitor.history.outline(ofWorkflow: root)
        if await monitor.discoverGroups(from: Self.possibleMembers(outline.tasks)) {
            outline = try await monitor.history.outline(ofWorkflow: root)
        }
        guard let first = outline.tasks.first(where: { $0.id == $0.workflowID }) ?? outline.tasks.first,
            let row = try await monitor.history.workflowRow(first.workflowID)
        else {
            throw PageError.notFound("No events were received for a workflow with root \(Format.short(root, 100)).")
        }
        outline.tasks += await bodies(of: outline.tasks, monitor, now)
        let processes = await monitor.summaries(of: row.processIDs)
        let summary = WorkflowSummary(
            row,
            states: outline.tasks.reduce(into: [:]) { $0[$1.countedState, default: 0] += 1 },
            processes,
            monitor.catalog,
            mayBeChord: monitor.mayBeChord(row, seeds: outline.tasks)
        )
        let steps = WorkflowSteps.of(outline, processes: processes, now: now) { monitor.state(of: $0, now: now) }
        let run = Run(
            crumbs: [RunLink(Section.workflows.title, "/workflows")],
            runID: first.workflowID,
            runName: summary.name,
            runKind: summary.kind,
            runState: summary.state,
            apiState: summary.state.stateText,
            runFacts: Self.facts(outline.tasks, steps, now),
            timeline: try await RunTimeline(steps, noun: "Task", view: view).withArguments(from: monitor.history),
            selection: try await selection(steps, monitor),
            panels: try await Self.panels(outline.tasks, first, monitor),
            graph: await Self.graph(outline.tasks, monitor, now)
        )
        return Model(
            run: run,
            tasksPath: "/tasks?root=\(Format.query(first.workflowID))",
            processPath: summary.processPath,
            notes: summary.state == .blocked
                ? ["This chord cannot finish, because one of its members has stopped without an outcome."]
                : outline.isCut
                ? ["Showing only the first \(Format.count(WorkflowOutline.maxTasks)) tasks."]
                : row.kind == "chain" && row.states["FAILURE"] != nil && summary.processPath == nil
                    ? ["Any tasks after the failed one were never sent, so they are not shown."] : []
        )
    }

    /// One task of each set of siblings, and the tasks that sent others.
    private static func possibleMembers(_ tasks: [TaskRecord]) -> [TaskRecord] {
        var senders = Set<String?>()
        let firsts = tasks.filter { $0.isEnded && senders.insert($0.parentID).inserted }
        return firsts.suffix(maxLookups) + tasks.filter { senders.contains($0.id) }.suffix(maxLookups)
    }

    /// The bodies of chords that no event has reported: they wait for members, or never run because one has failed.
    private func bodies(of tasks: [TaskRecord], _ monitor: Monitor, _ now: Double) async -> [TaskRecord] {
        let known = Set(tasks.map(\.id))
        var bodies: OrderedDictionary<String, TaskRecord> = [:]
        for task in tasks where bodies.count < Self.maxLookups {
            guard let id = task.chordID, bodies[id] == nil, !known.contains(id) else { continue }
            var body = TaskRecord(id: id, name: task.chordTask, state: "PENDING", timestamp: now)
            if let meta = try? await monitor.storedResult(id) {
                body.state = meta.status.rawValue
                body.neverRan = TaskRecord(stored: meta, id: id, monitor.redaction, now: now).hasChordError
            }
            body.workflow = task.workflowID
            bodies[id] = body
        }
        return Array(bodies.values)
    }

    private func selection(_ steps: [RunStep], _ monitor: Monitor) async throws -> RunSelection? {
        guard let key = view.step, let step = steps.lazy.flatMap({ [$0] + $0.children }).first(where: { $0.key == key })
        else { return nil }
        let task = try await monitor.history.task(key)
        let error = RunPanel(error: task?.state == "SUCCESS" ? nil : task?.exception)
        let input = task.flatMap { RunPanel.input(of: $0, monitor.redaction) }
        let panels = [error, input, task.flatMap(RunPanel.result)]
        return RunSelection(step, task: task, panels: panels, view: view)
    }

    /// The input of its first task, and the first error or the result of its only last task.
    private static func panels(
        _ tasks: [TaskRecord],
        _ first: TaskRecord,
        _ monitor: Monitor
    ) async throws -> [RunPanel] {
        var panels: [RunPanel] = []
        func add(_ task: TaskRecord, _ panel: (TaskRecord) -> RunPanel?) async throws {
            guard var panel = try await monitor.history.task(task.id).flatMap(panel) else { return }
            panel.panelSource = RunLink(task.name ?? task.id, "/tasks/\(Format.path(task.id))")
            panels.append(panel)
        }
        if let failed = tasks.first(where: { $0.state == "FAILURE" }) {
            try await add(failed) { RunPanel(error: $0.exception) }
        }
        try await add(first) { RunPanel.input(of: $0, monitor.redaction) }
        // A Python task that retries becomes its own parent.
        let parents = Set(tasks.compactMap { $0.parentID == $0.id ? nil : $0.parentID })
        let last = tasks.filter { !parents.contains($0.id) && $0.chordID == nil }
        if last.count == 1 { try await add(last[0], RunPanel.result) }
        return panels
    }

    private static func facts(_ tasks: [TaskRecord], _ steps: [RunStep], _ now: Double) -> [RunFact] {
        let start = steps.compactMap(\.start).min()
        let isOver = tasks.allSatisfy { $0.isEnded || $0.isOrphaned }
        let end = isOver ? tasks.compactMap(\.ended).max() : now
        let failed = tasks.count { $0.state == "FAILURE" && !$0.neverRan }
        return [
            RunFact("Started", time: start),
            RunFact(
                isOver ? "Took" : "Age",
                start.flatMap { start in end.map { Format.duration(max(0, $0 - start)) } }
            ),
            RunFact("Tasks finished", "\(Format.count(tasks.count(where: \.isEnded))) of \(Format.count(tasks.count))"),
            RunFact("Failed", failed > 0 ? Format.count(failed) : nil),
            RunFact("Total run time", Format.duration(tasks.compactMap(\.runtime).reduce(0, +))),
        ].compactMap { $0 }
    }

    private static func graph(_ tasks: [TaskRecord], _ monitor: Monitor, _ now: Double) async -> RunGraph? {
        let graph = WorkflowGraph(tasks, groups: [:])
        // A part of a graph would mislead, and the timeline has every task.
        guard graph.nodes.count > 1, graph.omitted == 0 else { return nil }
        let missing =
            "Edges are missing for \(Format.number(graph.orphans, "task")) whose parent is not in the history."
        return await RunGraph(
            dot: graph.dot(width: GraphDrawing.nodeWidth, height: GraphDrawing.nodeHeight),
            notes: graph.orphans > 0 ? [missing] : []
        ) { layout in
            GraphDrawing(graph: graph, layout: layout, prefix: monitor.settings.urlPrefix) {
                monitor.state(of: $0, now: now).stateText
            }.svg
        }
    }
}
