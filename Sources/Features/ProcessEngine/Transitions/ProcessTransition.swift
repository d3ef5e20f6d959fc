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
    /// Whether it was started as queued only so that an early cancel comes before its first step.
    private var isHeldBack = false
    /// Starts that wait for the end, beyond `process.replies`.
    private var newCallers: [ProcessCaller] = []

    init(_ process: StoredProcess, _ batch: ProcessBatch) throws {
        guard let definition = batch.definitions[process.name, process.version] else {
            throw ProcessRefusal("the definition \(process.name) \(process.version) is missing; publish it again")
        }
        self.process = process
        artifacts = batch.artifacts
        hasQuota = process.project.map(batch.limited.contains) ?? false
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

    /// For a process without a row.
    init(starting start: ProcessStart, as request: ProcessRequest, _ batch: ProcessBatch) throws {
        guard let version = batch.version(for: start) else {
            let known = batch.versions[start.name]?.sorted().suffix(10).map(\.description).joined(separator: ", ")
            throw ProcessRefusal(
                known.map { "no version of \(start.name) matches \((start.version ?? .any).text); there are \($0)" }
                    ?? "there is no process \(start.name), or all its versions are retired; publish one with `chard process publish`"
            )
        }
        var process = StoredProcess(key: request.key, id: request.id, name: start.name, version: version)
        process.project = start.project
        process.replies = start.replies
        try self.init(process, batch)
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
        if machine.state.hasLostItsStart, machine.state.status == .queued {
            let waits = hasQuota && start.parent == nil
            let input = try definition.checked(start.input(for: definition))
            machine.start(
                input,
                parent: start.parent,
                isQueued: waits || isStopped,
                hasOwnID: process.displayID != process.key
            )
            isHeldBack = isStopped && !waits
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
            let isCovered = process.replies && id == process.displayID && !process.state.status.isOver
            if !isCovered { newCallers.append(ProcessCaller(id: id)) }
        }
    }

    mutating func handle(_ command: ProcessCommand) throws {
        guard case .admit = command, machine.state.hasLostItsStart, machine.state.status == .queued else {
            return try machine.handle(command)
        }
        try machine.handle(
            .cancel(by: "Chard", reason: "an earlier version of Chard lost its input; start a new process")
        )
    }

    // MARK: Effects

    mutating func finish(into outcome: inout BatchOutcome) {
        if isHeldBack, machine.state.status == .queued { try? machine.handle(.admit) }
        // The timer loop skips locked rows, so a busy process must fire its own timers.
        if let due = machine.state.due, due <= machine.now { try? machine.handle(.look) }
        process.progress.state = machine.state
        if !machine.events.isEmpty { record(into: &outcome) }
        notifyCallers(&outcome)
        outcome.processes.append(process)
    }

    private mutating func record(into outcome: inout BatchOutcome) {
        let (machine, state) = (machine, machine.state)
        let makesCall = machine.effects.contains { effect in
            switch effect {
            case .task, .start, .undo: true
            default: false
            }
        }
        let polling: ProcessChanges.Polling =
            makesCall ? .begins : machine.hasEnded && state.openCalls.isEmpty ? .ends : .unchanged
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
        for (place, effect) in machine.effects.enumerated() {
            if case .alert(let text) = effect {
                outcome.alerts.append("\(machine.definition.title) \(process.displayID) needs an operator: \(text)")
            } else if let message = ProcessMessage(effect, number: place, of: process) {
                outcome.messages.append(message)
            }
        }
    }

    /// Every end updates the stored result, also after an operator's retry. A canvas continues only once.
    private func notifyCallers(_ outcome: inout BatchOutcome) {
        let isOver = machine.state.status.isOver
        if machine.hasEnded, process.replies { outcome.messages.append(ProcessMessage(process.displayID, .end(end))) }
        let mayNotify = (isOver || machine.hasEnded) && !machine.events.isEmpty && process.callers != nil
        guard mayNotify || !newCallers.isEmpty else { return }
        var callers =
            process.callers.flatMap { try? StoredJSON.parse($0).arrayValue }?.map(ProcessCaller.init(json:)) ?? []
        for caller in newCallers {
            if let known = callers.firstIndex(where: caller.isSame) {
                // The stored result may have expired since.
                if caller.canvas == nil { callers[known].isNotified = false }
            } else {
                callers.append(caller)
            }
        }
        for (place, caller) in callers.enumerated() where machine.hasEnded || isOver && !caller.isNotified {
            if let signature = caller.continuation(end, storesResult: caller.storesResult) {
                outcome.messages.append(ProcessMessage(process.key, .task(signature, call: nil)))
            } else if caller.storesResult {
                outcome.messages.append(ProcessMessage(caller.id, .end(end)))
            }
            callers[place].canvas = nil
            callers[place].isNotified = true
        }
        outcome.changes.setCallers(callers, of: process)
    }

    /// The result of the task that started the process.
    private var end: Result<CeleryValue, ExceptionRecord> {
        let state = machine.state
        if state.status == .completed, !state.completedWithoutOutput { return .success(machine.output) }
        let reason = CeleryValue.string(state.reason ?? state.status.rawValue)
        return .failure(ExceptionRecord(module: "chard", type: "ProcessFailed", message: [reason]))
    }
}
