/// Looks whether the steps of a definition fit together, however it was made.
package enum DefinitionCheck {
    /// What is wrong, with the step it is about; nil: with the whole.
    package struct Finding: Hashable, Sendable {
        package var step: String?
        package var text: String
    }

    /// Adds to each step's `after` the steps that it asks for something.
    package static func linked(_ steps: [StepDefinition]) -> [StepDefinition] {
        let names = Set(steps.map(\.name))
        return steps.map { step in
            var step = step
            for path in step.paths
            where names.contains(path.root) && !step.after.contains(path.root) && path.root != step.name {
                step.after.append(path.root)
            }
            return step
        }
    }

    /// All that is wrong with a definition whose steps are linked.
    package static func findings(_ definition: ProcessDefinition) -> [Finding] {
        var findings: [Finding] = []
        let before = ancestors(definition)
        for step in definition.steps {
            func complain(_ text: String) { findings.append(Finding(step: step.name, text: text)) }
            for name in step.after where definition[name] == nil {
                complain("comes after \(name), which is no step; there are \(names(definition))")
            }
            if let round = cycle(from: step.name, definition), round.min() == step.name {
                complain("waits for itself: \((round + [step.name]).joined(separator: " after "))")
            }
            let isMap = if case .map = step.work { true } else { false }
            for path in step.paths {
                if let text = objection(to: path, definition, isMap: isMap, isUndo: false) { complain(text) }
                if path.root == step.name { complain("\(path) asks for its own result") }
            }
            for path in step.undo?.paths ?? [] {
                if let text = objection(to: path, definition, isMap: isMap, isUndo: true) {
                    complain("undo: \(text)")
                } else if definition[path.root] != nil, path.root != step.name,
                    before[step.name]?.contains(path.root) != true
                {
                    complain("undo: \(path) may not have ended by then; only the step itself and those before it have")
                }
            }
        }
        for path in definition.output?.paths ?? [] {
            if let text = objection(to: path, definition, isMap: false, isUndo: false) {
                findings.append(Finding(step: nil, text: "output: \(text)"))
            }
        }
        return findings
    }

    private static func names(_ definition: ProcessDefinition) -> String {
        definition.steps.map(\.name).prefix(30).joined(separator: ", ")
    }

    private static func objection(
        to path: TemplatePath,
        _ definition: ProcessDefinition,
        isMap: Bool,
        isUndo: Bool
    ) -> String? {
        switch path.root {
        case "input":
            guard let name = path.keys.first, !definition.inputs.contains(where: { $0.name == name }) else {
                return nil
            }
            let known =
                definition.inputs.isEmpty ? "none is declared" : definition.inputs.map(\.name).joined(separator: ", ")
            return "\(path): there is no input \(name); \(known)"
        case "process":
            let known = ["id", "name", "version", "project"]
            if path.keys.count == 1, known.contains(path.keys[0]) { return nil }
            return "\(path): of the process there are \(known.joined(separator: ", "))"
        case "item", "index": return isMap ? nil : "\(path) is known only in a step with each"
        case "result": return isUndo ? nil : "\(path) is known only in undo; elsewhere write the step's name before it"
        default:
            guard definition[path.root] != nil else {
                return "\(path): \(path.root) is no step; there are \(names(definition)), and input"
            }
            let known = ["result", "error", "status"]
            guard let key = path.keys.first, known.contains(key) else {
                return "\(path): of a step there are \(known.joined(separator: ", ")), as in {{\(path.root).result}}"
            }
            return nil
        }
    }

    /// By step, all that must be over before it.
    private static func ancestors(_ definition: ProcessDefinition) -> [String: Set<String>] {
        var all: [String: Set<String>] = [:]
        var isGrowing = true
        while isGrowing {
            isGrowing = false
            for step in definition.steps {
                let known = all[step.name] ?? []
                let next = step.after.reduce(into: Set(step.after)) { $0.formUnion(all[$1] ?? []) }
                if next.count > known.count { (all[step.name], isGrowing) = (next, true) }
            }
        }
        return all
    }

    /// The shortest way from a step back to itself.
    private static func cycle(from start: String, _ definition: ProcessDefinition) -> [String]? {
        var ways = [[start]]
        var seen: Set<String> = []
        while !ways.isEmpty {
            var next: [[String]] = []
            for way in ways {
                for name in definition[way[way.count - 1]]?.after ?? [] {
                    if name == start { return way }
                    if seen.insert(name).inserted { next.append(way + [name]) }
                }
            }
            ways = next
        }
        return nil
    }
}
