import CeleryProtocol
import OrderedCollections

/// Content-addressed storage for large values. Events and states hold only the ID.
package protocol ArtifactStorage {
    /// - Parameter count: How many such values a state may hold.
    /// - Returns: The ID if the value is large, or nil if it stays inline.
    func keep(_ value: CeleryValue, among count: Int) -> String?

    /// A stored value. It is null until it has been loaded, and results computed from that null are discarded.
    func value(_ id: String) -> CeleryValue
}

extension ProcessMachine {
    /// The event, without its value if that becomes an artifact.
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

    /// The step's result: with `each`, a list.
    func result(of step: StepState) -> CeleryValue {
        let own = result(of: step.job)
        return step.items.isEmpty || !own.isNull ? own : .array(step.items.map { result(of: $0) })
    }

    /// By position or name, the arguments that are whole artifacts.
    func artifacts(of task: TaskDefinition, _ done: JobState?) -> [String: String] {
        // A compensation may use earlier values than the state has now.
        guard done?.pins == nil else { return [:] }
        var found: [String: String] = [:]
        if case .list(let items)? = task.args {
            for (place, item) in items.enumerated() { found["\(place)"] = artifact(of: item, done) }
        } else if task.args == nil, task.kwargs == nil {
            found["0"] = done?.artifact
        }
        if case .map(let names, let items)? = task.kwargs {
            // A number is a list index.
            for (name, item) in zip(names, items) where Int(name) == nil { found[name] = artifact(of: item, done) }
        }
        return found
    }

    private func artifact(of template: Template, _ done: JobState?) -> String? {
        guard case .path(let path) = template else { return nil }
        switch (path.root, path.keys) {
        case ("input", []): return state.inputArtifact
        case ("result", []): return done?.artifact
        case (_, ["result"]) where done == nil: return state.steps[path.root]?.job.artifact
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
            for item in step.items { if let id = item.artifact { ids.insert(id) } }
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
