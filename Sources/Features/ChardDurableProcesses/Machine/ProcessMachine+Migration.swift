import CeleryProtocol
import OrderedCollections

/// Moves a process to another version of its definition. Steps are matched by name.
extension ProcessMachine {
    /// Moves the process to `other`, or throws if its progress or its input does not fit that version.
    mutating func migrate(to other: ProcessDefinition, by actor: String) throws(ProcessRefusal) {
        guard other.version != definition.version else { return }
        func migrationError(_ reason: String) -> ProcessRefusal {
            refusal("cannot move it to \(other.title): \(reason)")
        }
        guard other.name == definition.name else { throw migrationError("that is another process") }
        guard endedStatus != .completed else { throw migrationError("it has completed") }

        var dropped: [String] = []
        for step in definition.steps where state.steps[step.name] != nil {
            let new = other[step.name].flatMap { $0.isCompatible(with: step) ? $0 : nil }
            if new == nil { dropped.append(step.name) }
            if let reason = obstacle(toReplacing: step, with: new) { throw migrationError(reason) }
        }

        var given = input.mapValue ?? [:]
        given.removeAll { name, _ in !other.inputs.contains { $0.name == name } }
        let checked: CeleryMap
        do {
            checked = try other.checked(given)
        } catch {
            throw migrationError("\(error). Give that input a default")
        }

        note("migrate from \(definition.version) to \(other.version)", by: actor)
        let isCorrected = input != .map(checked)
        if isCorrected { pin(definition.steps.map(\.name)) }
        for name in dropped { record(ProcessEvent(.dropped, Job(name))) }
        record(ProcessEvent(.migrated, text: other.version.description))
        if isCorrected { record(ProcessEvent(.corrected, value: .map(checked))) }
        definition = other
    }

    /// Why a step cannot become `new`, or be dropped if that is nil.
    private func obstacle(toReplacing step: StepDefinition, with new: StepDefinition?) -> String? {
        let formerJobs = state.formerJobs.keys.filter { $0.step == step.name }
        let jobs = (state.jobs(of: step.name) + formerJobs).map { state[$0] }
        let isRunning = state[Job(step.name)].status == .running || jobs.contains { $0.status == .running }
        if new == nil, isRunning { return "step \(step.name) is running, so the new version must keep it and its type" }
        if new == nil, step.isCall, jobs.contains(where: { $0.status == .done }) {
            return "step \(step.name) is done, so the new version must keep its name and type, or it might run twice"
        }

        let mayReport = state.unsettled.all.contains { $0.attempt.job.step == step.name && $0.attempt.isInDoubt }
        guard step.canBeUndone, isRunning || mayReport || jobs.contains(where: \.needsUndoing) else { return nil }
        guard let new, step.undo == nil || new.undo != nil else {
            return "step \(step.name) may have taken effect, so the new version must keep it, its type and its undo"
        }
        return nil
    }
}

extension StepDefinition {
    /// Whether this step can continue with the state of the other one.
    fileprivate func isCompatible(with other: StepDefinition) -> Bool {
        kind == other.kind && (each == nil) == (other.each == nil) && isFinally == other.isFinally
    }
}
