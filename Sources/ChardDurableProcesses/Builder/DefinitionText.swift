import CeleryProtocol
import OrderedCollections

/// What a builder was told, as a file: a line for each step.
struct DefinitionText {
    let yaml: String
    /// By the numbers of its lines.
    private let steps: [Int: ProcessBuilder.Step]

    init(_ name: String, _ version: String, _ builder: ProcessBuilder) {
        var lines = ["process: \(Self.text(.string(name)))", "version: \(Self.text(.string(version)))"]
        if let summary = builder.summary { lines.append("description: \(Self.text(.string(summary)))") }
        if !builder.inputs.isEmpty {
            lines.append(
                "input: {\(builder.inputs.map { "\(Self.key($0.name)): \(Self.text($0.type))" }.joined(separator: ", "))}"
            )
        }
        if !builder.undoesOnFailure { lines.append("on_failure: wait") }
        if let output = builder.output { lines.append("output: \(Self.text(output.processArgument))") }
        lines.append("steps:\(builder.steps.isEmpty ? " {}" : "")")
        var steps: [Int: ProcessBuilder.Step] = [:]
        for step in builder.steps {
            let content = step.content.map { "\($0.key): \(Self.text($0.value))" }.joined(separator: ", ")
            lines.append("  \(Self.key(step.name)): {\(content)}")
            steps[lines.count] = step
        }
        (yaml, self.steps) = (lines.joined(separator: "\n") + "\n", steps)
    }

    /// Names stand without quotes, as people write them.
    private static func key(_ name: String) -> String {
        let isPlain =
            name.first?.isLetter == true
            && name.utf8.allSatisfy {
                (48...57).contains($0) || (65...90).contains($0) || (97...122).contains($0) || $0 == 95
            }
        return isPlain && !["true", "false", "yes", "no", "on", "off", "null", "y", "n"].contains(name.lowercased())
            ? name : text(.string(name))
    }

    private static func text(_ value: CeleryValue) -> String {
        String(decoding: YAMLEncoder.encode(value).dropLast(), as: UTF8.self)
    }

    /// A complaint about the text, with the place in the program.
    func placed(_ problem: DefinitionProblem, in file: String, _ line: Int) -> DefinitionProblem {
        let step = problem.line.flatMap { steps[$0] }
        return DefinitionProblem(file: step?.file ?? file, line: step?.line ?? line, text: problem.text)
    }
}
