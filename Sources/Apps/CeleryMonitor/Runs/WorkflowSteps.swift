import ChardHistory
import ChardMonitorModel
import OrderedCollections
import ProcessEngine

/// The tasks of a chain, group or chord as the rows of a timeline.
enum WorkflowSteps {
    /// From this number on, tasks with the same name and the same group or parent share one row.
    private static let minGrouped = 7

    private struct GroupKey: Hashable {
        var name: String?
        /// The ID of the group or the parent.
        var origin: String
    }

    /// The rows of a workflow, in the order of their first tasks.
    ///
    /// - Parameter processes: The durable processes that the workflow's tasks started, by task ID.
    static func of(
        _ outline: WorkflowOutline,
        processes: [String: ProcessSummary] = [:],
        now: Double,
        state: (TaskRecord) -> RunState
    ) -> [RunStep] {
        var alike: OrderedDictionary<GroupKey, [RunStep]> = [:]
        let bodies = Set(outline.tasks.compactMap(\.chordID))
        for task in outline.tasks {
            let isBody = bodies.contains(task.id)
            let attempts = outline.attempts(of: task)
            let details = [isBody ? "chord body" : nil, attempts.count > 1 ? "\(attempts.count) attempts" : nil]
            var step = RunStep(
                key: task.id,
                name: task.name ?? "unknown task",
                detail: details.compactMap { $0 }.joined(separator: ", "),
                state: state(task),
                spans: attempts.flatMap { $0.spans(now: now) },
                target: ("/tasks/", task.id)
            )
            if let process = processes[task.id] { step.show(process, now: now) }
            let origin = isBody ? task.id : task.groupID ?? task.parentID ?? task.id
            alike[GroupKey(name: task.name, origin: origin), default: []].append(step)
        }

        let positions = Dictionary(outline.tasks.enumerated().map { ($0.element.id, $0.offset) }) { first, _ in first }
        var rows: [(position: Int, step: RunStep)] = []
        for steps in alike.values {
            if steps.count < minGrouped {
                rows += steps.map { (positions[$0.key] ?? 0, $0) }
            } else {
                rows.append((positions[steps[0].key] ?? 0, group(steps)))
            }
        }
        return rows.sorted { $0.position < $1.position }.map(\.step)
    }

    /// One row that has these steps as its children.
    private static func group(_ steps: [RunStep]) -> RunStep {
        let failed = steps.count { $0.state.phase == .failed }
        let unfinished = steps.count { $0.state.phase == .unfinished }
        var details = [Format.number(steps.count, "task")]
        if failed > 0 { details.append("\(Format.count(failed)) failed") }
        if unfinished > 0 { details.append("\(Format.count(unfinished)) unfinished") }

        let states = ["FAILURE": failed, "STARTED": unfinished]
        return RunStep(
            key: "group-\(steps[0].key)",
            name: steps[0].name,
            detail: details.joined(separator: ", "),
            state: Set(steps.lazy.map(\.state)).count == 1 ? steps[0].state : RunState(states: states),
            spans: steps.flatMap(\.spans),
            children: steps,
            isParallel: true
        )
    }
}

extension RunStep {
    /// The task that starts a process has no result of its own, so its row shows the process.
    fileprivate mutating func show(_ process: ProcessSummary, now: Double) {
        name = process.name
        detail = "durable process"
        state = ProcessFormat.state(process)
        let kind: RunSpan.Kind =
            if !process.status.isOver {
                .running
            } else if process.status == .completed {
                .succeeded
            } else {
                .failed
            }
        spans = [RunSpan(kind, process.started.secondsSince1970, process.ended?.secondsSince1970 ?? now)]
        target = ("/processes/", process.id)
    }
}
