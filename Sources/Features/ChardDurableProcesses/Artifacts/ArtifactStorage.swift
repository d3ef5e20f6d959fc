import CeleryProtocol
import OrderedCollections

/// Content-addressed storage for large values. Events and states hold only the ID.
package protocol ArtifactStorage {
    /// Stores a value if it is large.
    ///
    /// - Parameter count: How many such values a state may hold.
    /// - Returns: The artifact's ID if the value is large, or nil if it stays inline.
    func keep(_ value: CeleryValue, among count: Int) -> String?

    /// A stored value. It is null until it has been loaded, and results computed from that null are discarded.
    func value(_ id: String) -> CeleryValue
}

extension ProcessMachine {
    /// Returns the event with an artifact's ID in place of its value, if the value is large.
    func offloaded(_ event: ProcessEvent) -> ProcessEvent {
        switch event.kind {
        case .started, .corrected, .listed, .ended, .late, .repeated, .finished: break
        default: return event
        }
        guard let storage, let value = event.value else { return event }

        let count = event.item == nil ? 1 : state.steps[event.step ?? ""]?.items.count ?? 1
        guard let id = storage.keep(value, among: count) else { return event }
        var event = event
        event.value = nil
        event.artifact = id
        return event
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
    func artifacts(of task: TaskDefinition, _ compensated: JobState?) -> [String: String] {
        // A compensation may use earlier values than the state has now.
        guard compensated?.pins == nil else { return [:] }
        var artifacts: [String: String] = [:]
        if case .list(let items)? = task.args {
            for (index, item) in items.enumerated() { artifacts["\(index)"] = artifact(of: item, compensated) }
        } else if task.args == nil, task.kwargs == nil {
            artifacts["0"] = compensated?.artifact
        }
        if case .map(let names, let items)? = task.kwargs {
            // A numeric name would be mistaken for a position.
            for (name, item) in zip(names, items) where Int(name) == nil {
                artifacts[name] = artifact(of: item, compensated)
            }
        }
        return artifacts
    }

    /// The ID of the artifact whose whole content the template refers to, if any.
    private func artifact(of template: Template, _ compensated: JobState?) -> String? {
        guard case .path(let path) = template else { return nil }
        switch (path.root, path.keys) {
        case ("input", []): return state.inputArtifact
        case ("result", []): return compensated?.artifact
        case (_, ["result"]) where compensated == nil: return state.steps[path.root]?.job.artifact
        default: return nil
        }
    }
}

extension ProcessState {
    var usesArtifacts: Bool { !artifacts.isEmpty }

    /// The IDs of all artifacts that are needed to continue.
    package var artifacts: Set<String> {
        var ids = Set([inputArtifact, outputArtifact].compactMap(\.self))
        for step in steps.values {
            for case let id? in [step.job.artifact, step.list?.artifact, step.previous?.artifact] { ids.insert(id) }
            ids.formUnion(step.items.lazy.compactMap(\.artifact))
        }
        return ids.union(formers.values.compactMap(\.state.artifact))
    }
}

/// Marks data that refers to artifacts, so that older versions do not read it as having no value.
enum ArtifactMark {
    private static let mark = "+"

    static func add(to text: String, if isMarked: Bool) -> String { isMarked ? text + mark : text }

    static func strip(_ text: String) -> String { text.hasSuffix(mark) ? String(text.dropLast()) : text }
}
