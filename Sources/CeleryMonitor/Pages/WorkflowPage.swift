import CeleryProtocol
import CeleryWorker
import OrderedCollections

/// A chain, group or chord as a graph of its tasks.
struct WorkflowPage: Page {
    struct Model: Sendable {
        var rootID: String
        var tasksPath: String
        var rootName: String
        var workflowState: String
        var workflowClass: String
        var figures: [Figure]
        var drawing: String?
        var drawingProblem: String?
        var notes: [String]
        var tasks: [Line]
        var isCut: Bool
    }

    /// A task in the list for readers.
    struct Line: Sendable {
        var task: TaskLine
        var parentName: String?
        var parentPath: String?
    }

    static let path = "/workflows/:root"
    static let template = "workflow"
    static let section: Section? = .workflows

    private static let mostTasks = 2000
    private static let mostListed = 200
    /// Results that are asked for a task's group.
    private static let mostAsked = 100

    private let root: String

    init(_ request: PageRequest) throws(PageError) { root = try request.parameter("root") }

    var topics: Set<Topic> { [.tasks, .every(seconds: 10)] }

    func title(_ model: Model) -> String { "Workflow \(model.rootName)" }

    func model(_ monitor: Monitor) async throws -> Model {
        let now = Format.now
        var tasks = try await monitor.history.workflow(root, limit: Self.mostTasks)
        guard let first = tasks.first(where: { $0.id == $0.workflowID }) ?? tasks.first else {
            throw PageError.notFound("No events were received for a workflow with root \(Format.short(root, 100)).")
        }
        tasks += await bodies(of: tasks, monitor, now)
        let (groups, problem) = await groups(tasks, monitor)
        let graph = WorkflowGraph(tasks, groups: groups)
        let (drawing, drawingProblem) = await draw(graph, monitor.settings.urlPrefix)
        let states = tasks.reduce(into: [:]) { $0[$1.state, default: 0] += 1 }
        let names = Dictionary(tasks.map { ($0.id, $0.name) }, uniquingKeysWith: { $1 })
        let (state, style) = WorkflowsPage.whole(states)
        let bodies = Set(tasks.compactMap(\.chordID))
        return Model(
            rootID: root,
            tasksPath: "/tasks?root=\(Format.query(first.workflowID))",
            rootName: Self.name(tasks, first),
            workflowState: state,
            workflowClass: style,
            figures: figures(tasks, states, now),
            drawing: drawing,
            drawingProblem: drawingProblem,
            notes: notes(graph, groups, problem),
            tasks: tasks.prefix(Self.mostListed).map { task in
                Line(
                    task: TaskLine(task, now: now),
                    parentName: bodies.contains(task.id)
                        ? "the whole group" : task.parentID.map { names[$0].flatMap { $0 } ?? Format.short($0, 9) },
                    parentPath: bodies.contains(task.id) ? nil : task.parentID.map { "/tasks/\(Format.path($0))" }
                )
            },
            isCut: tasks.count > Self.mostListed
        )
    }

    /// The name of its root; of a group that has none, what it is a group of, and what follows.
    private static func name(_ tasks: [TaskRecord], _ first: TaskRecord) -> String {
        let name = first.name ?? "unknown task"
        guard first.workflow != nil else { return name }
        let others = tasks.contains {
            $0.groupID == first.groupID && $0.name != first.name && $0.id != first.chordID
        } ? ", …" : ""
        return "\(name)\(others)\(first.chordTask.map { " → \($0)" } ?? "")"
    }

    /// The bodies of chords of which no event has told: they wait for members, or never run because one has failed.
    private func bodies(of tasks: [TaskRecord], _ monitor: Monitor, _ now: Double) async -> [TaskRecord] {
        let known = Set(tasks.map(\.id))
        var bodies: OrderedDictionary<String, TaskRecord> = [:]
        for task in tasks where bodies.count < Self.mostAsked {
            guard let id = task.chordID, bodies[id] == nil, !known.contains(id) else { continue }
            var body = TaskRecord(id: id, name: task.chordTask, state: "PENDING", timestamp: now)
            if let meta = try? await monitor.storedResult(id) { body.state = meta.status.rawValue }
            body.workflow = task.workflowID
            bodies[id] = body
        }
        return Array(bodies.values)
    }

    /// The groups that the result store names, by task.
    private func groups(_ tasks: [TaskRecord], _ monitor: Monitor) async -> ([String: String], String?) {
        var groups: [String: String] = [:]
        for task in tasks.prefix(Self.mostAsked) where task.isEnded && task.groupID == nil {
            do {
                if let group = try await monitor.storedResult(task.id)?.groupID { groups[task.id] = group }
            } catch {
                return (groups, "Cannot read groups from the result backend: \(error)")
            }
        }
        return (groups, nil)
    }

    private func draw(_ graph: WorkflowGraph, _ prefix: String) async -> (String?, String?) {
        do {
            let text = graph.dot(width: GraphDrawing.nodeWidth, height: GraphDrawing.nodeHeight)
            let layout = try await Graphviz.shared.layout(text)
            return (GraphDrawing(graph: graph, layout: layout, prefix: prefix).svg, nil)
        } catch PageError.unavailable(let text) {
            return (nil, text)
        } catch {
            return (nil, "Cannot draw the graph: \(error)")
        }
    }

    private func figures(_ tasks: [TaskRecord], _ states: [String: Int], _ now: Double) -> [Figure] {
        let begin = tasks.compactMap { $0.sent ?? $0.received ?? $0.started }.min()
        let isOver = tasks.allSatisfy(\.isEnded)
        let end = isOver ? tasks.compactMap(\.ended).max() : now
        let ended = tasks.count(where: \.isEnded)
        let failed = states["FAILURE"] ?? 0
        return [
            Figure("Tasks seen", Format.count(tasks.count), under: "\(Format.count(ended)) finished"),
            Figure("Succeeded", Format.count(states["SUCCESS"] ?? 0)),
            Figure("Failed", Format.count(failed), kind: failed > 0 ? "critical" : ""),
            Figure(
                isOver ? "Duration" : "Running for",
                begin.flatMap { begin in end.map { Format.duration(max(0, $0 - begin)) } } ?? "–",
                under: begin.map { "since \(Format.time($0, now: now).text)" } ?? ""
            ),
            Figure("Run time", Format.duration(tasks.compactMap(\.runtime).reduce(0, +)), under: "sum of all tasks"),
        ]
    }

    private func notes(_ graph: WorkflowGraph, _ groups: [String: String], _ problem: String?) -> [String] {
        var notes: [String] = []
        if let problem { notes.append(problem) }
        if graph.orphans > 0 {
            notes.append(
                "Edges are missing for \(Format.number(graph.orphans, "task")) whose parent is not in the history."
            )
        }
        if graph.omitted > 0 {
            notes.append(
                "\(Format.number(graph.omitted, "more task")) not shown. "
                    + "The graph is limited to \(WorkflowGraph.mostNodes) nodes."
            )
        }
        if !groups.isEmpty {
            notes.append(
                "Groups are read from the result backend. A chord body is attached to the member that finished last, "
                    + "because only Chard workers report chord structure."
            )
        }
        return notes
    }
}
