/// The names that a test can refer to: those of a definition and of the subprocesses that it can reach.
struct TestTargets {
    /// The process under test first.
    let definitions: [ProcessDefinition]

    init(_ root: ProcessDefinition, _ library: [ProcessDefinition]) {
        var found = [root]
        var next = 0
        while next < found.count {
            for step in found[next].steps {
                guard case .process(let name, let range, _) = step.work, let part = library.latest(name, range),
                    !found.contains(where: { $0.title == part.title })
                else { continue }
                found.append(part)
            }
            next += 1
        }
        definitions = found
    }

    /// The tasks and subprocesses that can be called.
    var calls: Set<String> {
        Set(definitions.flatMap { $0.tasks + $0.steps.filter(\.isProcess).compactMap(\.target) })
    }

    /// nil if a call can match a stub with this name.
    func problem(withStub name: String) -> String? {
        if calls.contains(name) { return nil }
        var path = name[...]
        var owners = [definitions[0]]
        if let slash = path.firstIndex(of: "/") {
            owners = definitions.filter { $0.name == path[..<slash] }
            path = path[path.index(after: slash)...]
        }
        let isUndo = path.hasSuffix(".undo")
        let job = Self.job(isUndo ? path.dropLast(5) : path)
        guard let step = owners.lazy.compactMap({ $0[job.step] }).first else {
            let steps = (owners.first ?? definitions[0]).steps.filter(\.isCall).map(\.name)
            let known = Set(steps).union(calls).sorted().joined(separator: ", ")
            return "\(name) matches no step, task or subprocess" + (known.isEmpty ? "" : "; use one of \(known)")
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
        return job.description == text ? job : Job(String(text))
    }
}
