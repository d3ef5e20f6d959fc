/// Checks that everything a template refers to exists where the template is used.
struct PathCheck {
    private let definition: ProcessDefinition

    init(_ definition: ProcessDefinition) { self.definition = definition }

    /// The problems of all references in a step, including those in `repeat` and `undo`.
    func problems(of step: StepDefinition) -> [String] {
        let hasItem = step.each != nil
        var problems = step.paths.filter { $0.root == step.name }.map {
            "\($0) refers to the step itself. In a loop, use {{loop.previous}}"
        }
        let ownPaths = step.workPaths + (step.condition?.paths ?? [])
        problems += ownPaths.compactMap { problem(with: $0, in: step, hasItem: hasItem) }

        // The first language accepted {{item}} in the list itself, as null.
        problems += (step.each?.list.paths ?? []).compactMap {
            problem(with: $0, in: step, hasItem: definition.language == .first)
        }

        for path in step.loop?.until.paths ?? [] {
            if let text = problem(with: path, in: step, hasResult: true) { problems.append("repeat: \(text)") }
        }
        for path in step.undo?.paths ?? [] {
            if let text = problem(with: path, in: step, hasItem: hasItem, hasResult: true) {
                problems.append("undo: \(text)")
            } else if definition[path.root] != nil, path.root != step.name,
                !definition.graph.ancestors(of: step.name).contains(path.root)
            {
                problems.append("undo: \(path) may not have finished by then. Add \(path.root) to this step's after")
            }
        }
        return problems
    }

    /// The problems of all references in the process's `output`.
    var problemsOfOutput: [String] {
        (definition.output?.paths ?? []).compactMap { path in
            if definition[path.root]?.isFinally == true {
                return "\(path) is in finally, which runs after the output is computed"
            }
            return problem(with: path, in: nil)
        }
    }

    /// Why a reference cannot be used where it is, or nil if it can.
    ///
    /// - Parameters:
    ///   - step: The step that contains the reference, or nil for the output.
    ///   - hasItem: Whether `item` and `index` are available.
    ///   - hasResult: Whether `result` is available.
    private func problem(
        with path: TemplatePath,
        in step: StepDefinition?,
        hasItem: Bool = false,
        hasResult: Bool = false
    ) -> String? {
        if definition[path.root] != nil {
            return keyProblem(with: path, validKeys: ["result", "error", "error_type", "status"]) { $0 != "result" }
        }
        switch path.root {
        case "input":
            return inputProblem(with: path)
        case "process":
            return processProblem(with: path, in: step)
        case "item", "index":
            return hasItem ? nil : "\(path) is available only in the arguments, when and undo of a step with each"
        case "result":
            return hasResult ? nil : "\(path) is available only in undo and repeat. Elsewhere, write {{STEP.result}}"
        case "loop":
            guard let step, definition.graph.loop(around: step.name) != nil else {
                return "\(path) is available only in the steps of a loop (repeat)"
            }
            return keyProblem(with: path, validKeys: ["round", "previous"]) { $0 == "round" }
        default:
            return "\(path): \(path.root) is not a step. \(definition.knownSteps)"
        }
    }

    private func inputProblem(with path: TemplatePath) -> String? {
        let names = definition.inputs.map(\.name)
        guard let name = path.keys.first, !names.contains(name) else { return nil }
        let hint = names.isEmpty ? "Declare it under input" : "The inputs are: \(names.joined(separator: ", "))"
        return "\(path): there is no input \(name). \(hint)"
    }

    private func processProblem(with path: TemplatePath, in step: StepDefinition?) -> String? {
        let finallyKeys = ["status", "error"]
        if let key = path.keys.first, finallyKeys.contains(key), step?.isFinally != true {
            return "\(path) is available only in finally"
        }
        if path.keys.first == ProcessMachine.idempotencyKey, step?.isCall != true {
            return "\(path) is available only in tasks, subprocesses and their undo"
        }
        let validKeys = ["id", "name", "version", "project", ProcessMachine.idempotencyKey] + finallyKeys
        return keyProblem(with: path, validKeys: validKeys) { _ in true }
    }

    /// Checks that the first key of a path is valid, and that no further key follows one whose value is a scalar.
    private func keyProblem(with path: TemplatePath, validKeys: [String], isScalar: (String) -> Bool) -> String? {
        guard let key = path.keys.first, validKeys.contains(key) else {
            let validPaths = validKeys.map { "{{\(path.root).\($0)}}" }
            return "\(path): use one of \(validPaths.joined(separator: ", "))"
        }
        guard path.keys.count > 1, isScalar(key), definition.language != .first else { return nil }
        return "\(path): \(path.root).\(key) has no keys"
    }
}
