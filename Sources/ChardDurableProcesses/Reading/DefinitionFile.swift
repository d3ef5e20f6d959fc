import CeleryProtocol
import Yams

/// Reads definitions from YAML.
package enum DefinitionFile {
    static let maxBytes = 256 << 10
    static let maxSteps = 300
    static let keys = ["process", "version", "description", "input", "steps", "output", "on_failure"]

    /// - Parameter file: What the text is called in complaints.
    /// - Throws: All that is wrong with it, with file and line.
    package static func read(
        _ yaml: String,
        file: String,
        language: ProcessDefinition.Language = .second
    ) throws(DefinitionProblems) -> ProcessDefinition {
        let log = ProblemLog(file: file)
        let definition = try compose(yaml, log).flatMap { DefinitionSection($0, "the process", log) }.flatMap {
            read($0)
        }
        try log.check()
        guard var definition else {
            throw DefinitionProblems([DefinitionProblem(file: file, line: nil, text: "the file is empty")])
        }
        definition.language = language
        return definition
    }

    private static func compose(_ yaml: String, _ log: ProblemLog) throws(DefinitionProblems) -> Node? {
        let bytes = Array(yaml.utf8)
        do {
            guard bytes.count <= maxBytes else { throw TemplateError("the file is larger than \(maxBytes >> 10) KiB") }
            try YAMLAliases.check(bytes, 0..<bytes.count)
            return try Yams.compose(yaml: yaml)
        } catch let YamlError.duplicatedKeysInMapping(keys, place) {
            log.add("\(keys.joined(separator: ", ")) is there twice", line: place.mark.line)
        } catch let error as YamlError {
            switch error {
            case .scanner(_, let problem, let mark, _), .parser(_, let problem, let mark, _),
                .composer(_, let problem, let mark, _):
                log.add("not valid YAML: \(problem)", line: mark.line)
            default: log.add("not valid YAML", line: nil)
            }
        } catch {
            log.add("\(error)", line: nil)
        }
        try log.check()
        return nil
    }

    private static func read(_ root: DefinitionSection) -> ProcessDefinition? {
        root.expect(keys)
        let name = root.text("process")
        if let name { StepReader.check(name, "the process's name", root.log, root["process"]?.line, allowsDots: true) }
        let text = root.text("version")
        let version = text.flatMap(SemanticVersion.init)
        if let text, version == nil { root.complain("must be three numbers, as in 2.1.0, not \(text)", "version") }
        for (key, example) in [("process", "process: order"), ("version", "version: 1.0.0"), ("steps", "steps: {…}")]
        where root[key] == nil { root.complain("has no \(key), as in \(example)") }
        let section = root["steps"].flatMap { DefinitionSection($0.node, "steps", root.log) }
        if let section, section.entries.isEmpty || section.entries.count > maxSteps {
            section.complain("must be 1 to \(maxSteps), not \(section.entries.count)")
            return nil
        }
        let steps = (section?.entries ?? []).compactMap { StepReader.step($0, root.log) }
        guard let name, let version, let section, steps.count == section.entries.count else { return nil }
        var definition = ProcessDefinition(name, version, steps: DefinitionCheck.linked(steps))
        definition.summary = root.text("description") ?? ""
        definition.inputs = inputs(root)
        definition.output = root.template("output")
        if let policy = root.text("on_failure") {
            if let policy = ProcessDefinition.FailurePolicy(rawValue: policy) {
                definition.onFailure = policy
            } else {
                root.complain("must be undo or wait, not \(policy)", "on_failure")
            }
        }
        for finding in DefinitionCheck.findings(definition) {
            let line = finding.step.map { section[$0]?.line } ?? root["output"]?.line
            root.log.add((finding.step.map { "step \($0) " } ?? "") + finding.text, line: line ?? nil)
        }
        return definition
    }

    /// `order_id: int`, `note: string?`, or `limit: {type: int, default: 5}`.
    private static func inputs(_ root: DefinitionSection) -> [ProcessInput] {
        guard let section = root["input"].flatMap({ DefinitionSection($0.node, "input", root.log) }) else { return [] }
        return section.entries.compactMap { entry in
            var (name, text, standard) = (entry.name, entry.node.scalar?.string ?? "", CeleryValue?.none)
            if case .mapping = entry.node, let more = DefinitionSection(entry.node, "input \(name)", root.log) {
                more.expect(["type", "default"])
                text = more.text("type") ?? "any"
                if case .constant(let value) = more.template("default") { standard = value }
            }
            let isOptional = text.hasSuffix("?")
            if isOptional { text.removeLast() }
            guard let type = ProcessInput.Kind(rawValue: text) else {
                let known = ProcessInput.Kind.allCases.map(\.rawValue).joined(separator: ", ")
                section.complain("must be one of \(known), with a ? where it may be left out", name)
                return nil
            }
            if let value = standard, !type.fits(value) {
                section.complain("has a default of another type than \(text)", name)
            }
            name = entry.name
            return ProcessInput(name, type, isOptional: isOptional, standard: standard)
        }
    }
}
