/// Checks that everything a template refers to exists where the template is used.
struct PathCheck {
    private let definition: ProcessDefinition

    init(_ definition: ProcessDefinition) { self.definition = definition }

    func problems(of step: StepDefinition) -> [String] {
        let hasItem = step.each != nil
        var problems = step.paths.filter { $0.root == step.name }.map {
            "\($0) refers to the step itself. In a loop, use {{loop.previous}}"
        }
        problems += (step.workPaths + (step.condition?.paths ?? [])).compactMap { problem($0, step, hasItem: hasItem) }
        // The first language accepted {{item}} in the list itself, as null.
        problems += (step.each?.list.paths ?? []).compactMap {
            problem($0, step, hasItem: definition.language == .first)
        }
        for path in step.loop?.until.paths ?? [] {
            if let text = problem(path, step, hasResult: true) { problems.append("repeat: \(text)") }
        }
        for path in step.undo?.paths ?? [] {
            if let text = problem(path, step, hasItem: hasItem, hasResult: true) {
                problems.append("undo: \(text)")
            } else if definition[path.root] != nil, path.root != step.name,
                !definition.graph.ancestors(of: step.name).contains(path.root)
            {
                problems.append("undo: \(path) may not have finished by then. Add \(path.root) to this step's after")
            }
        }
        return problems
    }

    var problemsOfOutput: [String] {
        (definition.output?.paths ?? []).compactMap { path in
            definition[path.root]?.isFinally == true
                ? "\(path) is in finally, which runs after the output is computed" : problem(path, nil)
        }
    }

    private func problem(
        _ path: TemplatePath,
        _ step: StepDefinition?,
        hasItem: Bool = false,
        hasResult: Bool = false
    ) -> String? {
        func expect(_ known: [String], isLeaf: (String) -> Bool) -> String? {
            guard let key = path.keys.first, known.contains(key) else {
                return "\(path): use one of \(known.map { "{{\(path.root).\($0)}}" }.joined(separator: ", "))"
            }
            guard path.keys.count > 1, isLeaf(key), definition.language != .first else { return nil }
            return "\(path): \(path.root).\(key) has no keys"
        }
        if definition[path.root] != nil {
            return expect(["result", "error", "error_type", "status"]) { $0 != "result" }
        }
        switch path.root {
        case "input":
            let known = definition.inputs.map(\.name)
            guard let name = path.keys.first, !known.contains(name) else { return nil }
            let hint = known.isEmpty ? "Declare it under input" : "The inputs are: \(known.joined(separator: ", "))"
            return "\(path): there is no input \(name). \(hint)"
        case "process":
            let ending = ["status", "error"]
            if let key = path.keys.first, ending.contains(key), step?.isFinally != true {
                return "\(path) is available only in finally"
            }
            if path.keys.first == ProcessMachine.idempotencyKey, step?.isCall != true {
                return "\(path) is available only in tasks, subprocesses and their undo"
            }
            return expect(["id", "name", "version", "project", ProcessMachine.idempotencyKey] + ending) { _ in true }
        case "item", "index":
            return hasItem ? nil : "\(path) is available only in the arguments, when and undo of a step with each"
        case "result":
            return hasResult ? nil : "\(path) is available only in undo and repeat. Elsewhere, write {{STEP.result}}"
        case "loop":
            guard let step, definition.graph.loop(around: step.name) != nil else {
                return "\(path) is available only in the steps of a loop (repeat)"
            }
            return expect(["round", "previous"]) { $0 == "round" }
        default: return "\(path): \(path.root) is not a step. \(definition.knownSteps)"
        }
    }
}
