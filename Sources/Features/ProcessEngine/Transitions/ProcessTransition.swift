import CeleryProtocol
import ChardDurableProcesses
import OrderedCollections

/// What one transaction does to one process.
struct ProcessTransition {
    private(set) var process: StoredProcess
    private(set) var machine: ProcessMachine
    private let artifacts: BatchArtifacts
    private let approvalsBefore: [OpenApproval]
    private let hasQuota: Bool
    /// Whether the process was started as queued only so that an early cancel comes before its first step.
    private var isHeldBack = false
    /// The starts of this transaction that wait for the end, apart from the one that `process.replies` covers.
    private var newCallers: [ProcessCaller] = []

    init(_ process: StoredProcess, _ batch: ProcessBatch) throws {
        guard let definition = batch.definitions[process.name, process.version] else {
            throw ProcessRefusal("the definition \(process.name) \(process.version) is missing; publish it again")
        }
        self.process = process
        artifacts = batch.artifacts
        hasQuota = process.project.map(batch.projectsWithQuota.contains) ?? false
        approvalsBefore = OpenApproval.all(in: process.state, definition)
        machine = ProcessMachine(
            definition,
            process.state,
            id: process.displayID,
            project: process.project,
            now: batch.now,
            storage: batch.artifacts
        )
        machine.hasQuota = hasQuota && process.state.parent == nil
    }

    /// Begins the transition of a process that has no row yet.
    init(starting start: ProcessStart, as request: ProcessRequest, _ batch: ProcessBatch) throws {
        guard let version = batch.version(for: start) else { throw Self.noVersion(for: start, batch) }
        var process = StoredProcess(key: request.key, id: request.id, name: start.name, version: version)
        process.project = start.project
        process.replies = start.replies
        try self.init(process, batch)
    }

    private static func noVersion(for start: ProcessStart, _ batch: ProcessBatch) -> ProcessRefusal {
        guard let versions = batch.versions[start.name] else {
            return ProcessRefusal(
                "there is no process \(start.name), or all its versions are retired; publish one with `chard process publish`"
            )
        }
        let latest = versions.sorted().suffix(10).map(\.description).joined(separator: ", ")
        return ProcessRefusal(
            "no version of \(start.name) matches \((start.version ?? .any).text); there are \(latest)"
        )
    }

    var response: ProcessResponse {
        ProcessResponse(
            id: process.displayID,
            name: process.name,
            version: process.version.description,
            project: process.project,
            status: machine.state.status,
            reason: machine.state.reason,
            errorType: machine.state.errorType?.name
        )
    }

    // MARK: Requests

    /// Starts the process, or checks that a repeated start means the same process.
    ///
    /// - Parameter isStopped: Whether a cancel or undo follows in this transaction.
    mutating func start(_ start: ProcessStart, as id: String, isStopped: Bool, firstEvent: ProcessEvent?) throws {
        guard start.name == process.name else { throw ProcessConflict(id: id, difference: "name") }
        guard start.project == process.project else { throw ProcessConflict(id: id, difference: "project") }

        let isFirst = process.isNew && machine.events.isEmpty
        let definition = machine.definition
        if isUnstarted {
            let needsAdmission = hasQuota && start.parent == nil
            let input = try definition.checked(start.input(for: definition))
            machine.start(
                input,
                parent: start.parent,
                isQueued: needsAdmission || isStopped,
                hasOwnID: process.displayID != process.key
            )
            isHeldBack = isStopped && !needsAdmission
        } else if start.signal == nil, let event = firstEvent ?? machine.events.first, event.kind == .started {
            let original = event.artifact.map(artifacts.value) ?? event.value
            guard start.matches(original?.mapValue ?? [:], definition) else {
                throw ProcessConflict(id: id, difference: "input")
            }
        }

        if let signal = start.signal { try machine.handle(.signal(signal.name, signal.value, id: signal.id)) }
        if let caller = start.caller {
            newCallers.append(caller)
        } else if start.replies, !isFirst {
            // The process's own end stores a result only under its ID, and only if that end is still to come.
            let isCovered = process.replies && id == process.displayID && !process.state.status.isOver
            if !isCovered { newCallers.append(ProcessCaller(id: id)) }
        }
    }

    /// Whether the machine has had no `started` event, because the process is new or has lost its start.
    private var isUnstarted: Bool { machine.state.hasLostItsStart && machine.state.status == .queued }

    /// Applies a command. A process that has lost its start is cancelled instead of being admitted.
    mutating func handle(_ command: ProcessCommand) throws {
        if case .admit = command, isUnstarted {
            try machine.handle(
                .cancel(by: "Chard", reason: "an earlier version of Chard lost its input; start a new process")
            )
        } else {
            try machine.handle(command)
        }
    }

    // MARK: Effects

    /// Fires the timers that are due, and adds the events, messages and new state to the outcome.
    mutating func finish(into outcome: inout BatchOutcome) {
        if isHeldBack, machine.state.status == .queued { try? machine.handle(.admit) }
        // The timer loop skips locked rows, so a busy process must fire its own timers.
        if let due = machine.state.due, due <= machine.now { try? machine.handle(.fireTimers) }

        process.progress.state = machine.state
        if !machine.events.isEmpty { record(into: &outcome) }
        notifyCallers(&outcome)
        outcome.processes.append(process)
    }

    /// How the transition affects the polling of stored results, which a process needs while it has open calls.
    private var polling: ProcessChanges.Polling {
        let makesCall = machine.effects.contains { effect in
            switch effect {
            case .task, .start, .undo: true
            default: false
            }
        }
        if makesCall { return .begins }
        return machine.hasEnded && machine.state.openCalls.isEmpty ? .ends : .unchanged
    }

    private mutating func record(into outcome: inout BatchOutcome) {
        // These copies are needed because `process` is passed as `inout` below.
        let machine = machine
        let state = machine.state
        let polling = polling
        outcome.changes.add(&process, machine.events, polling: polling, input: machine.input.mapValue ?? [:])
        if machine.definition.version != process.version {
            process.version = machine.definition.version
            outcome.changes.setVersion(of: process)
        }

        let approvals = OpenApproval.all(in: state, machine.definition)
        outcome.changes.approvals.add(process.key, from: approvalsBefore, to: approvals)
        if let project = process.project, state.parent == nil {
            if machine.events.contains(where: { $0.kind == .admitted }) { outcome.changes.countAdmission(in: project) }
            if state.status == .queued || state.status.isOver { outcome.affectsQuotas = true }
        }

        for (index, effect) in machine.effects.enumerated() {
            if case .alert(let text) = effect {
                outcome.alerts.append("\(machine.definition.title) \(process.displayID) needs an operator: \(text)")
            } else if let message = ProcessMessage(effect, number: index, of: process) {
                outcome.messages.append(message)
            }
        }
    }

    /// Notifies the tasks that wait for the end. Every end updates the stored result, also after an operator's retry,
    /// but a canvas continues only once.
    private func notifyCallers(_ outcome: inout BatchOutcome) {
        let isOver = machine.state.status.isOver
        if machine.hasEnded, process.replies { outcome.messages.append(ProcessMessage(process.displayID, .end(end))) }
        let mayNotify = (isOver || machine.hasEnded) && !machine.events.isEmpty && process.callers != nil
        guard mayNotify || !newCallers.isEmpty else { return }

        var callers = allCallers()
        for (index, caller) in callers.enumerated() where machine.hasEnded || (isOver && !caller.isNotified) {
            if let signature = caller.continuation(end, storesResult: caller.storesResult) {
                outcome.messages.append(ProcessMessage(process.key, .task(signature, call: nil)))
            } else if caller.storesResult {
                outcome.messages.append(ProcessMessage(caller.id, .end(end)))
            }
            callers[index].canvas = nil
            callers[index].isNotified = true
        }
        outcome.changes.setCallers(callers, of: process)
    }

    /// The stored callers, and the new ones that are not among them.
    private func allCallers() -> [ProcessCaller] {
        let stored = process.callers.flatMap { try? StoredJSON.parse($0).arrayValue } ?? []
        var callers = stored.map(ProcessCaller.init(json:))
        for caller in newCallers {
            if let index = callers.firstIndex(where: caller.isSame) {
                // A repeated start is notified again, because the stored result may have expired since.
                if caller.canvas == nil { callers[index].isNotified = false }
            } else {
                callers.append(caller)
            }
        }
        return callers
    }

    /// The result of the task that started the process.
    private var end: Result<CeleryValue, ExceptionRecord> {
        let state = machine.state
        if state.status == .completed, !state.completedWithoutOutput { return .success(machine.output) }
        let reason = CeleryValue.string(state.reason ?? state.status.rawValue)
        return .failure(ExceptionRecord(module: "chard", type: "ProcessFailed", message: [reason]))
    }
}
