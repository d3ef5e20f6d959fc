import CeleryProtocol
import Yams

/// Reads definitions from YAML.
package enum DefinitionFile {
    /// The entry of a step, and whether it is under `finally`.
    private typealias StepEntry = (entry: DefinitionSection.Entry, isFinally: Bool)

    static let maxSteps = 300

    /// Reads and checks a definition.
    ///
    /// - Parameters:
    ///   - yaml: The text of the definition.
    ///   - file: The file name that problems report.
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
        let requiredKeys = [("process", "process: order"), ("version", "version: 1.0.0"), ("steps", "steps: {…}")]
        for (key, example) in requiredKeys where root[key] == nil {
            root.report("needs the key \(key), for example \(example)")
        }

        let name = root.text("process")
        if let name { StepReader.check(name, "a process name", root.log, root["process"]?.line, allowsDots: true) }
        let version = version(root)
        let summary = root.text("description")
        let inputs = InputReader.inputs(root)
        let output = root.template("output")
        let timeout = root.positiveDuration("timeout")
        let policy = failurePolicy(root)
        let entries = stepEntries(root)
        let steps = entries.compactMap { StepReader.step($0.entry, isFinally: $0.isFinally, root.log) }
        guard let name, let version, !steps.isEmpty, steps.count == entries.count else { return nil }

        var definition = ProcessDefinition(name, version, steps: DefinitionCheck.linked(steps))
        definition.language = root.log.language
        definition.summary = summary ?? ""
        definition.inputs = inputs
        definition.output = output
        definition.timeout = timeout
        definition.onFailure = policy

        for finding in DefinitionCheck.findings(definition) {
            let entry = entries.first { $0.entry.name == finding.step }?.entry ?? root["output"]
            let subject = finding.step.map { "step \($0) " } ?? ""
            root.log.add(subject + finding.text, line: entry?.line ?? root.line)
        }
        return definition
    }

    private static func version(_ root: DefinitionSection) -> SemanticVersion? {
        guard let text = root.text("version") else { return nil }
        let version = SemanticVersion(text)
        if version == nil { root.report("must be three numbers, as in 2.1.0, not \(text)", "version") }
        return version
    }

    private static func failurePolicy(_ root: DefinitionSection) -> ProcessDefinition.FailurePolicy {
        guard let text = root.text("on_failure") else { return .undo }
        let policy = ProcessDefinition.FailurePolicy(rawValue: text)
        if policy == nil { root.report("must be undo or wait, not \(text)", "on_failure") }
        return policy ?? .undo
    }

    /// The entries of `steps` and `finally`. There are none if they cannot form a process.
    private static func stepEntries(_ root: DefinitionSection) -> [StepEntry] {
        var entries: [StepEntry] = []
        for key in ["steps", "finally"] {
            guard let node = root[key]?.node else { continue }
            guard let section = DefinitionSection(node, key, root.log) else { return [] }
            guard !section.entries.isEmpty else {
                section.report("is empty; add a step")
                return []
            }
            let count = entries.count + section.entries.count
            guard count <= maxSteps else {
                section.report("has too many steps: \(count) in all, and the limit is \(maxSteps)")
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
