import CeleryProtocol
import OrderedCollections

/// A builder's definition as YAML, with one line per step.
struct DefinitionText {
    let yaml: String
    /// By line number.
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
        if let timeout = builder.timeout { lines.append("timeout: \(Self.text(ProcessBuilder.span(timeout)))") }
        let ordinary = builder.steps.filter { !$0.isFinally }
        let final = builder.steps.filter(\.isFinally)
        lines.append("steps:\(ordinary.isEmpty ? " {}" : "")")
        var steps: [Int: ProcessBuilder.Step] = [:]
        for (place, step) in (ordinary + final).enumerated() {
            if place == ordinary.count { lines.append("finally:") }
            let content = step.content.map { "\($0.key): \(Self.text($0.value))" }.joined(separator: ", ")
            lines.append("  \(Self.key(step.name)): {\(content)}")
            steps[lines.count] = step
        }
        yaml = lines.joined(separator: "\n") + "\n"
        self.steps = steps
    }

    /// A name, in quotes only where it needs them.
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
        func encoded() -> String { String(decoding: YAMLEncoder.encode(value).dropLast(), as: UTF8.self) }
        return switch value {
        case .array(let items): "[\(items.map(text).joined(separator: ", "))]"
        case .map(let map): "{\(map.map { "\(text(.string($0.key))): \(text($0.value))" }.joined(separator: ", "))}"
        // Without the tag, YAML 1.2 reads a date as a string.
        case .date, .datetime: encoded().hasPrefix("\"") ? encoded() : "!!timestamp \(encoded())"
        default: encoded()
        }
    }

    /// A problem in the YAML, with its location in the Swift source.
    func placed(_ problem: DefinitionProblem, in file: String, _ line: Int) -> DefinitionProblem {
        let step = problem.line.flatMap { steps[$0] }
        return DefinitionProblem(file: step?.file ?? file, line: step?.line ?? line, text: problem.text)
    }
}
