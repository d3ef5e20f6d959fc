import CeleryProtocol
import ChardDurableProcesses
import OrderedCollections

/// What one transaction does to one process.
struct ProcessTransition {
    /// How many versions an error lists.
    private static let maxListedVersions = 10

    private(set) var process: StoredProcess
    private(set) var machine: ProcessMachine
    private let artifacts: BatchArtifacts
    private let approvalsBefore: [OpenApproval]
    private let hasQuota: Bool
    /// Whether the process was started as queued only so that an early cancel comes before its first step.
    private var isHeldBack = false
    /// The starts of this transaction that wait for the end, apart from the one that `process.replies` covers.
    private var newCallers: [ProcessCaller] = []

    init(_ process: StoredProcess, in batch: ProcessBatch) throws {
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
    init(starting start: ProcessStart, as request: ProcessRequest, in batch: ProcessBatch) throws {
        guard let version = batch.version(for: start) else { throw Self.noVersion(for: start, in: batch) }
        var process = StoredProcess(key: request.key, id: request.id, name: start.name, version: version)
        process.project = start.project
        process.replies = start.replies
        try self.init(process, in: batch)
    }

    private static func noVersion(for start: ProcessStart, in batch: ProcessBatch) -> ProcessRefusal {
        guard let versions = batch.versions[start.name] else {
            return ProcessRefusal(
                "there is no process \(start.name), or all its versions are retired; publish one with `chard process publish`"
            )
        }
        let latest = versions.sorted().suffix(maxListedVersions).map(\.description).joined(separator: ", ")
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
        if isUnstarted {
            try startMachine(start, isStopped: isStopped)
        } else if start.signal == nil {
            try ensureSameInput(start, as: id, firstEvent: firstEvent ?? machine.events.first)
        }

        if let signal = start.signal { try machine.handle(.signal(signal.name, signal.value, id: signal.id)) }
        if let caller = start.caller {
            newCallers.append(caller)
        } else if start.replies, !isFirst, !storesResultAtEnd(under: id) {
            newCallers.append(ProcessCaller(id: id))
        }
    }

    private mutating func startMachine(_ start: ProcessStart, isStopped: Bool) throws {
        let needsAdmission = hasQuota && start.parent == nil
        let input = try machine.definition.checked(start.input(for: machine.definition))
        machine.start(
            input,
            parent: start.parent,
            isQueued: needsAdmission || isStopped,
            hasOwnID: process.displayID != process.key
        )
        isHeldBack = isStopped && !needsAdmission
    }

    /// Throws if a repeated start has another input than the one that the process began with.
    private func ensureSameInput(_ start: ProcessStart, as id: String, firstEvent: ProcessEvent?) throws {
        guard let firstEvent, firstEvent.kind == .started else { return }
        let original = firstEvent.artifact.map(artifacts.value) ?? firstEvent.value
        guard start.matches(original?.mapValue ?? [:], machine.definition) else {
            throw ProcessConflict(id: id, difference: "input")
        }
    }

    /// Whether the process's own end is still to come, and will store a result under this task ID.
    private func storesResultAtEnd(under id: String) -> Bool {
        process.replies && id == process.displayID && !process.state.status.isOver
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
        if !machine.events.isEmpty {
            addChanges(to: &outcome)
            addQuotaChanges(to: &outcome)
            addEffects(to: &outcome)
        }
        notifyCallers(newCallers, in: &outcome)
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

    /// Adds the events, the version and the approvals that the database must store.
    private mutating func addChanges(to outcome: inout BatchOutcome) {
        // These copies are needed because `process` is passed as `inout` below.
        let machine = machine
        let polling = polling
        outcome.changes.add(&process, machine.events, polling: polling, input: machine.input.mapValue ?? [:])
        if machine.definition.version != process.version {
            process.version = machine.definition.version
            outcome.changes.setVersion(of: process)
        }

        let approvals = OpenApproval.all(in: machine.state, machine.definition)
        outcome.changes.approvals.add(process.key, from: approvalsBefore, to: approvals)
    }

    /// Counts an admission, and notes whether the project's queue has changed. Subprocesses have no quota.
    private func addQuotaChanges(to outcome: inout BatchOutcome) {
        guard let project = process.project, machine.state.parent == nil else { return }
        if machine.events.contains(where: { $0.kind == .admitted }) { outcome.changes.countAdmission(in: project) }
        if machine.state.status == .queued || machine.state.status.isOver { outcome.affectsQuotas = true }
    }

    /// Turns the machine's effects into alerts and messages.
    private func addEffects(to outcome: inout BatchOutcome) {
        for (index, effect) in machine.effects.enumerated() {
            if case .alert(let text) = effect {
                outcome.alerts.append("\(machine.definition.title) \(process.displayID) needs an operator: \(text)")
            } else if let message = ProcessMessage(effect, number: index, of: process) {
                outcome.messages.append(message)
            }
        }
    }

}
