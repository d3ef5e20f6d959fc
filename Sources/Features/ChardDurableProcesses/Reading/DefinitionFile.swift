import CeleryProtocol
import Yams

/// Reads definitions from YAML.
package enum DefinitionFile {
    static let maxSteps = 300

    /// Reads and checks a definition.
    ///
    /// - Parameters:
    ///   - yaml: Its source.
    ///   - file: Named in problems.
    ///   - language: The language that it was published in.
    /// - Throws: All of its problems, with file and line.
    package static func read(
        _ yaml: String,
        file: String,
        language: ProcessDefinition.Language = .second
    ) throws(DefinitionProblems) -> ProcessDefinition {
        let log = ProblemLog(file: file, language: language)
        let root = DefinitionYAML.compose(yaml, log).flatMap { DefinitionSection($0, DefinitionSection.rootTitle, log) }
        let definition = root.flatMap(read)
        try log.check()
        guard let definition else {
            throw DefinitionProblems([DefinitionProblem(file: file, line: nil, text: "the file is empty")])
        }
        return definition
    }

    private static func read(_ root: DefinitionSection) -> ProcessDefinition? {
        root.expect(keys: DefinitionKey.root)
        for (key, example) in [("process", "process: order"), ("version", "version: 1.0.0"), ("steps", "steps: {…}")]
        where root[key] == nil { root.complain("needs the key \(key), for example \(example)") }
        let name = root.text("process")
        if let name { StepReader.check(name, "a process name", root.log, root["process"]?.line, allowsDots: true) }
        let text = root.text("version")
        let version = text.flatMap(SemanticVersion.init)
        if let text, version == nil { root.complain("must be three numbers, as in 2.1.0, not \(text)", "version") }
        let summary = root.text("description")
        let inputs = InputReader.inputs(root)
        let (output, timeout, policy) = (root.template("output"), root.span("timeout"), failurePolicy(root))
        let entries = stepEntries(root)
        let steps = entries.compactMap { StepReader.step($0.entry, isFinally: $0.isFinally, root.log) }
        guard let name, let version, !steps.isEmpty, steps.count == entries.count else { return nil }

        var definition = ProcessDefinition(name, version, steps: DefinitionCheck.linked(steps))
        (definition.language, definition.summary, definition.inputs) = (root.log.language, summary ?? "", inputs)
        (definition.output, definition.timeout, definition.onFailure) = (output, timeout, policy)
        for finding in DefinitionCheck.findings(definition) {
            let entry = entries.first { $0.entry.name == finding.step }?.entry ?? root["output"]
            root.log.add((finding.step.map { "step \($0) " } ?? "") + finding.text, line: entry?.line ?? root.line)
        }
        return definition
    }

    private static func failurePolicy(_ root: DefinitionSection) -> ProcessDefinition.FailurePolicy {
        guard let text = root.text("on_failure") else { return .undo }
        let policy = ProcessDefinition.FailurePolicy(rawValue: text)
        if policy == nil { root.complain("must be undo or wait, not \(text)", "on_failure") }
        return policy ?? .undo
    }

    /// The entries of `steps` and `finally`. Empty if they cannot form a process.
    private static func stepEntries(_ root: DefinitionSection) -> [(entry: DefinitionSection.Entry, isFinally: Bool)] {
        var entries: [(entry: DefinitionSection.Entry, isFinally: Bool)] = []
        for key in ["steps", "finally"] {
            guard let node = root[key]?.node else { continue }
            guard let section = DefinitionSection(node, key, root.log) else { return [] }
            let count = entries.count + section.entries.count
            if section.entries.isEmpty || count > maxSteps {
                section.complain(
                    section.entries.isEmpty
                        ? "is empty; add a step" : "has too many steps: \(count) in all, and the limit is \(maxSteps)"
                )
                return []
            }
            for entry in section.entries {
                guard !entries.contains(where: { $0.entry.name == entry.name }) else {
                    root.log.add("there are two steps named \(entry.name); rename one", line: entry.line)
                    return []
                }
                entries.append((entry, key == "finally"))
            }
        }
        return entries
    }
}
