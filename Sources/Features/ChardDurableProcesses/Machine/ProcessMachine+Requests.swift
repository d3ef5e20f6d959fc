import CeleryProtocol
import OrderedCollections

/// What clients ask for: signals, decisions and cancellation.
extension ProcessMachine {
    /// How many signals of one name may wait for a step.
    static let maxSignals = 1000

    /// An error whose text starts with the process's name, version and ID.
    func refusal(_ text: String) -> ProcessRefusal { ProcessRefusal("\(definition.title) \(id): \(text)") }

    /// The step that a command names.
    ///
    /// - Throws: If the definition has no such step.
    func requireStep(_ name: String) throws(ProcessRefusal) -> StepDefinition {
        if let step = definition[name] { return step }
        throw refusal("there is no step \(name). \(definition.knownSteps)")
    }

    /// The final status, or nil if the process has not ended. A process that handles a late success has ended as far as
    /// requests are concerned.
    var endedStatus: ProcessState.Status? { state.status.isOver ? state.status : state.reopenedFrom }

    /// Delivers a signal to the step that waits for it, or keeps it for a step that may still run.
    mutating func signal(_ name: String, _ value: CeleryValue, id: String?) throws(ProcessRefusal) {
        let id = id.map { "\(name) \($0)" }
        if let id, state.signalIDs.contains(id) { return }

        let steps = definition.steps.filter { $0.work == .signal(name) }
        guard !steps.isEmpty else { throw refusal(ofUnknownSignal: name) }
        if let status = endedStatus {
            throw refusal("cannot take the signal \(name): it has ended (\(status.rawValue))")
        }

        if let step = steps.first(where: { state[Job($0.name)].status == .running }) {
            return succeed(Job(step.name), value, request: id)
        }
        guard steps.contains(where: mayStillRun) else {
            throw refusal("cannot take the signal \(name): every step that waits for it is over")
        }
        let waitingCount = state.signals[name]?.count ?? 0
        guard waitingCount < Self.maxSignals else {
            throw refusal("\(Self.maxSignals) signals \(name) are waiting for a step already, which is the limit")
        }
        var event = ProcessEvent(.signalled, text: name, value: value)
        event.request = id
        record(event)
    }

    private func refusal(ofUnknownSignal name: String) -> ProcessRefusal {
        let names = Set(definition.steps.filter(\.isSignal).compactMap(\.target)).sorted()
        let hint = names.isEmpty ? "It has no signals" : "Its signals are: \(names.joined(separator: ", "))"
        return refusal("no step waits for the signal \(name.prefix(100)). \(hint)")
    }

    private func mayStillRun(_ step: StepDefinition) -> Bool {
        ![.done, .skipped].contains(state[Job(step.name)].status) || definition.graph.loop(around: step.name) != nil
    }

    /// Approves or rejects an approval step.
    mutating func decide(_ name: String, isApproved: Bool, by actor: String, comment: String?) throws(ProcessRefusal) {
        let step = try requireStep(name)
        let job = Job(name)
        guard step.isApproval else { throw refusal("step \(name) is not an approval. Its type is \(step.kind)") }
        guard state[job].status == .running else {
            throw refusal(
                """
                step \(name) is not waiting for a decision. It is \(state[job].status.rawValue), \
                and the process is \(state.status.rawValue)
                """
            )
        }

        guard !isPastDeadline(step: name) else { throw refusal("the time for a decision on step \(name) has passed") }

        let result = decisionResult(isApproved: isApproved, by: actor, comment: comment)
        if isApproved || startsAnotherRound(step, result: result) { return succeed(job, result) }
        fail(job, "rejected by \(actor)" + (comment.map { ": \($0)" } ?? ""), type: ErrorType.rejected, isFinal: true)
    }

    /// Whether the step, another candidate of its race, or the process has run out of time. Its timer may not have
    /// fired yet, for example because no worker is running.
    private func isPastDeadline(step name: String) -> Bool {
        if let deadline = state.deadline, deadline <= now { return true }
        let candidates = definition.graph.races[name].flatMap { definition[$0]?.candidates } ?? [name]
        return candidates.contains { state[Job($0)].isDue(by: now) }
    }

    /// The result of an approval step.
    private func decisionResult(isApproved: Bool, by actor: String, comment: String?) -> CeleryValue {
        var decision: CeleryMap = ["approved": .bool(isApproved), "by": .string(actor)]
        if let comment {
            decision["comment"] = .string(comment)
        } else if definition.language != .first {
            // In language 1, the result has no comment unless one was given.
            decision["comment"] = .some(.null)
        }
        return .map(decision)
    }

    /// Whether the step's loop continues after this result. A rejection then repeats the step instead of failing it.
    private func startsAnotherRound(_ step: StepDefinition, result: CeleryValue) -> Bool {
        guard let loop = step.loop else { return false }
        // A condition that cannot be evaluated starts no round.
        guard let endsLoop = try? isTrue(loop.until, in: Scope(Job(step.name), result: result)) else { return false }
        return !endsLoop
    }

    /// Begins compensating the process. `actor` is nil if the parent process cancels it.
    mutating func cancel(by actor: String?, reason: String?) throws(ProcessRefusal) {
        if let obstacle = obstacleToCancelling {
            // A subprocess may have ended just before its parent cancels it.
            guard actor != nil else { return }
            throw refusal("cannot cancel it: \(obstacle)")
        }
        let summary = "cancelled by \(actor ?? "its parent process")"
        beginUndoing(.cancelled, summary + (reason.map { ": \($0)" } ?? ""))
    }

    /// Why the process cannot be cancelled, or nil if it can.
    private var obstacleToCancelling: String? {
        if let endedStatus { return "it has ended (\(endedStatus.rawValue))" }
        if state.isInFinally { return "only the steps of finally are left" }
        if state.isBeingCompensated { return "it is being compensated already" }
        return nil
    }
}
