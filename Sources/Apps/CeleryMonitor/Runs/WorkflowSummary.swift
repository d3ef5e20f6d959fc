import ChardHistory
import ChardMonitorModel
import ProcessEngine

/// What a workflow is, and its state as a whole.
///
/// The tasks of a durable process share a root, like those of a chain. But all of them can have succeeded while the
/// process waits for an approval, so its state comes from the process database.
struct WorkflowSummary: Sendable {
    var name: String
    var kind: String
    var state: RunState
    /// The link to the durable process, if the whole workflow is one.
    var processPath: String?

    /// - Parameters:
    ///   - states: How many of the workflow's tasks are in each Celery state.
    ///   - processes: The processes of `row.processIDs` that exist, by ID.
    ///   - mayBeChord: Whether a workflow that looks like a chain may be a chord.
    init(
        _ row: WorkflowRow,
        states: [String: Int],
        _ processes: [String: ProcessSummary],
        _ catalog: TaskCatalog,
        mayBeChord: Bool = false
    ) {
        let first = row.root.name ?? "unknown task"
        name = first
        if row.root.workflow != nil, let body = row.bodyName { name += " → \(body)" }
        kind = mayBeChord ? "chain or chord" : row.shape
        state = RunState(states: states)

        if let id = row.processID {
            let process = processes[id]
            name = process?.name ?? first
            kind = "process"
            state = process.map { ProcessFormat.state($0) } ?? RunState("unknown", "off", .unfinished)
            processPath = process.map(ProcessFormat.path)
        } else if state.phase != .failed,
            let open = row.processIDs.compactMap({ processes[$0] }).first(where: { !$0.status.isOver })
        {
            state = ProcessFormat.state(open)
        }

        // A chord cannot finish without one of its members, unless the broker delivers that again.
        guard let member = row.missingMember, state.phase != .failed else { return }
        if let task = catalog.description(of: member), task.options["acks_late"] != true { state = .blocked }
    }
}

extension WorkflowRow {
    /// The durable process whose steps are the workflow's tasks. A process that begins a canvas is not the whole
    /// workflow.
    var processID: String? {
        if root.id == id { return root.standsForProcess && !isFollowed ? id : nil }
        return root.rootID == id && (root.isProcessStep || root.name?.hasPrefix("chard.process.") == true) ? id : nil
    }

    /// The workflow's kind and size, as in `chord of 5`.
    var shape: String {
        switch kind {
        // No event mentions the tasks after a failed one.
        case "chain": "chain of \(Format.count(tasks))\(states["FAILURE"] == nil ? "" : " or more")"
        case "calls": "task tree"
        default: width.map { "\(kind) of \(Format.count($0))" } ?? kind
        }
    }

    /// The IDs of `processID` and of the processes that the workflow's tasks started.
    var processIDs: [String] { (processID.map { [$0] } ?? []) + startedProcesses }
}
