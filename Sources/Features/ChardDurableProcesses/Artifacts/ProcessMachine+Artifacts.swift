import CeleryProtocol
import OrderedCollections

/// Moves large values into artifacts, and reads them back.
extension ProcessMachine {
    /// Returns the event with an artifact's ID in place of its value, if the value is large.
    func offloaded(_ event: ProcessEvent) -> ProcessEvent {
        switch event.kind {
        case .started, .corrected, .listed, .ended, .late, .repeated, .finished: break
        default: return event
        }
        guard let storage, let value = event.value else { return event }

        guard let id = storage.keep(value, among: siblingCount(of: event)) else { return event }
        var event = event
        event.value = nil
        event.artifact = id
        return event
    }

    /// How many values like the event's the state may hold: one for each item if it belongs to an item.
    private func siblingCount(of event: ProcessEvent) -> Int {
        guard event.item != nil, let step = event.step else { return 1 }
        return state.steps[step]?.items.count ?? 1
    }

    private func value(_ artifact: String) -> CeleryValue { storage?.value(artifact) ?? .null }

    /// The value itself, or the content of its artifact.
    func value(_ kept: KeptValue) -> CeleryValue {
        switch kept {
        case .value(let value): value
        case .artifact(let id): value(id)
        }
    }

    /// The input of the process.
    package var input: CeleryValue { state.inputArtifact.map(value) ?? .map(state.input) }

    /// What the process returns.
    package var output: CeleryValue { state.outputArtifact.map(value) ?? state.output }

    func result(of job: JobState) -> CeleryValue { job.artifact.map(value) ?? job.result }

    /// The step's result. For a step with `each`, it is the list of the items' results.
    func result(of step: StepState) -> CeleryValue {
        let ownResult = result(of: step.job)
        if step.items.isEmpty || !ownResult.isNull { return ownResult }
        return .array(step.items.map { result(of: $0) })
    }

    /// The IDs of the artifacts that a task gets as whole arguments, by the argument's position or name.
    ///
    /// - Parameter compensated: The job that the task compensates, or nil for a step's own task.
    func artifacts(of task: TaskDefinition, compensating compensated: JobState?) -> [String: String] {
        // A compensation may use earlier values than the state has now.
        guard compensated?.pins == nil else { return [:] }
        var artifacts: [String: String] = [:]
        if case .list(let items)? = task.args {
            for (index, item) in items.enumerated() {
                artifacts["\(index)"] = artifact(of: item, compensating: compensated)
            }
        } else if task.args == nil, task.kwargs == nil {
            artifacts["0"] = compensated?.artifact
        }
        if case .map(let names, let items)? = task.kwargs {
            // A numeric name would be mistaken for a position.
            for (name, item) in zip(names, items) where Int(name) == nil {
                artifacts[name] = artifact(of: item, compensating: compensated)
            }
        }
        return artifacts
    }

    /// The ID of the artifact whose whole content the template refers to, if any.
    private func artifact(of template: Template, compensating compensated: JobState?) -> String? {
        guard case .path(let path) = template else { return nil }
        switch (path.root, path.keys) {
        case ("input", []): return state.inputArtifact
        case ("result", []): return compensated?.artifact
        case (_, ["result"]) where compensated == nil: return state.steps[path.root]?.job.artifact
        default: return nil
        }
    }
}
