/// The names that a test can refer to: those of a definition and of the subprocesses that it can reach.
struct TestTargets {
    /// The reachable definitions, with the process under test first.
    let definitions: [ProcessDefinition]

    init(_ root: ProcessDefinition, _ library: [ProcessDefinition]) {
        var reachable = [root]
        var next = 0
        while next < reachable.count {
            for step in reachable[next].steps {
                guard case .process(let name, let range, _) = step.work, let subprocess = library.latest(name, range),
                    !reachable.contains(where: { $0.title == subprocess.title })
                else { continue }
                reachable.append(subprocess)
            }
            next += 1
        }
        definitions = reachable
    }

    /// The tasks and subprocesses that can be called.
    var calls: Set<String> {
        var names: Set<String> = []
        for definition in definitions {
            names.formUnion(definition.tasks)
            names.formUnion(definition.steps.filter(\.isProcess).compactMap(\.target))
        }
        return names
    }

    /// Why no call can match a stub with this name, or nil if one can.
    ///
    /// The name is that of a task or a subprocess, or has the form `process/step[item].undo`, of which only the step is
    /// required.
    func problem(withStub name: String) -> String? {
        if calls.contains(name) { return nil }

        var path = name[...]
        var owners = [definitions[0]]
        if let slash = path.firstIndex(of: "/") {
            owners = definitions.filter { $0.name == path[..<slash] }
            path = path[path.index(after: slash)...]
        }
        let isUndo = path.hasSuffix(".undo")
        let job = Self.job(isUndo ? path.dropLast(".undo".count) : path)

        guard let step = owners.lazy.compactMap({ $0[job.step] }).first else {
            let steps = (owners.first ?? definitions[0]).steps.filter(\.isCall).map(\.name)
            let names = Set(steps).union(calls).sorted().joined(separator: ", ")
            return "\(name) matches no step, task or subprocess" + (names.isEmpty ? "" : "; use one of \(names)")
        }

        if isUndo, !step.canBeUndone { return "\(name) matches nothing, because step \(step.name) has no undo" }
        if !isUndo, !step.isCall {
            return "\(name) is a step of type \(step.kind), which calls nothing; send approvals and signals as events"
        }
        if job.item != nil, step.each == nil { return "\(name) names an item, but step \(step.name) has no each" }
        return nil
    }

    /// Parses `step` or `step[2]`.
    static func job(_ text: Substring) -> Job {
        guard text.hasSuffix("]"), let open = text.firstIndex(of: "["),
            let item = Int(text[open...].dropFirst().dropLast()), item >= 0
        else { return Job(String(text)) }
        let job = Job(String(text[..<open]), item: item)
        // An index such as `+2` or `02` would never match the name of a job.
        return job.description == text ? job : Job(String(text))
    }
}
