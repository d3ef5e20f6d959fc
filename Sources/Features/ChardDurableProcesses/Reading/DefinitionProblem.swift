/// A mistake in a definition file, and its location.
package struct DefinitionProblem: Sendable, Hashable, CustomStringConvertible {
    package var file: String
    package var line: Int?
    package var text: String

    package init(file: String, line: Int?, text: String) {
        self.file = file
        self.line = line
        self.text = text
    }

    package var description: String {
        guard let line else { return "\(file): \(text)" }
        return "\(file):\(line): \(text)"
    }
}

/// All mistakes in a file, in the order of their lines.
package struct DefinitionProblems: Error, Sendable, CustomStringConvertible {
    package var problems: [DefinitionProblem]

    package init(_ problems: [DefinitionProblem]) { self.problems = problems }

    package var description: String { problems.map(\.description).joined(separator: "\n") }
}

/// Collects problems while a file is read.
final class ProblemLog {
    let file: String
    let language: ProcessDefinition.Language
    private(set) var problems: [DefinitionProblem] = []

    init(file: String, language: ProcessDefinition.Language = .second) {
        self.file = file
        self.language = language
    }

    /// Whether the rules of language 2 apply. Language 1 must accept every definition that was ever published in it.
    var isStrict: Bool { language != .first }

    func add(_ text: String, line: Int?) { problems.append(DefinitionProblem(file: file, line: line, text: text)) }

    /// Throws the problems, if there are any.
    func check() throws(DefinitionProblems) {
        guard problems.isEmpty else {
            // An alias repeats the problems of its anchor, so duplicates are removed.
            throw DefinitionProblems(Set(problems).sorted { ($0.line ?? 0, $0.text) < ($1.line ?? 0, $1.text) })
        }
    }
}
