import CeleryProtocol
import OrderedCollections

/// A builder's definition as YAML, with one line per step.
struct DefinitionText {
    let yaml: String
    /// The steps by their line numbers in `yaml`, which start at 1.
    private let stepsByLine: [Int: ProcessBuilder.Step]

    /// Words that YAML would not read as strings.
    private static let reservedWords = ["true", "false", "yes", "no", "on", "off", "null", "y", "n"]

    init(_ name: String, _ version: String, _ builder: ProcessBuilder) {
        var lines = Self.header(name, version, builder)
        let ordinarySteps = builder.steps.filter { !$0.isFinally }
        let finallySteps = builder.steps.filter(\.isFinally)
        lines.append("steps:\(ordinarySteps.isEmpty ? " {}" : "")")

        var stepsByLine: [Int: ProcessBuilder.Step] = [:]
        for (index, step) in (ordinarySteps + finallySteps).enumerated() {
            if index == ordinarySteps.count { lines.append("finally:") }
            let content = step.content.map { "\($0.key): \(Self.text($0.value))" }.joined(separator: ", ")
            lines.append("  \(Self.key(step.name)): {\(content)}")
            stepsByLine[lines.count] = step
        }
        yaml = lines.joined(separator: "\n") + "\n"
        self.stepsByLine = stepsByLine
    }

    /// The lines before the steps.
    private static func header(_ name: String, _ version: String, _ builder: ProcessBuilder) -> [String] {
        var lines = ["process: \(Self.text(.string(name)))", "version: \(Self.text(.string(version)))"]
        if let summary = builder.summary { lines.append("description: \(Self.text(.string(summary)))") }
        if !builder.inputs.isEmpty {
            let inputs = builder.inputs.map { "\(key($0.name)): \(text($0.type))" }
            lines.append("input: {\(inputs.joined(separator: ", "))}")
        }
        if !builder.undoesOnFailure { lines.append("on_failure: wait") }
        if let output = builder.output { lines.append("output: \(Self.text(output.processArgument))") }
        if let timeout = builder.timeout {
            lines.append("timeout: \(Self.text(ProcessBuilder.durationValue(timeout)))")
        }
        return lines
    }

    /// A name as a YAML key, in quotes only where it needs them.
    private static func key(_ name: String) -> String {
        let isIdentifier = name.first?.isLetter == true && name.unicodeScalars.allSatisfy(isIdentifierCharacter)
        let isPlain = isIdentifier && !reservedWords.contains(name.lowercased())
        return isPlain ? name : text(.string(name))
    }

    private static func isIdentifierCharacter(_ scalar: Unicode.Scalar) -> Bool {
        switch scalar {
        case "0"..."9", "A"..."Z", "a"..."z", "_": true
        default: false
        }
    }

    /// A value as YAML on one line.
    private static func text(_ value: CeleryValue) -> String {
        switch value {
        case .array(let items):
            return "[\(items.map(text).joined(separator: ", "))]"
        case .map(let map):
            let pairs = map.map { "\(text(.string($0.key))): \(text($0.value))" }
            return "{\(pairs.joined(separator: ", "))}"
        case .date, .datetime:
            // Without the tag, YAML 1.2 reads a date as a string.
            let encoded = scalarText(value)
            return encoded.hasPrefix("\"") ? encoded : "!!timestamp \(encoded)"
        default:
            return scalarText(value)
        }
    }

    /// The encoder's output without its final line break.
    private static func scalarText(_ value: CeleryValue) -> String {
        String(decoding: YAMLEncoder.encode(value).dropLast(), as: UTF8.self)
    }

    /// Moves a problem in the YAML to its step in the Swift source. Any other problem gets the given file and line.
    func located(_ problem: DefinitionProblem, defaultFile file: String, line: Int) -> DefinitionProblem {
        let step = problem.line.flatMap { stepsByLine[$0] }
        return DefinitionProblem(file: step?.file ?? file, line: step?.line ?? line, text: problem.text)
    }
}
