/// What is wrong with a file of definitions, and where.
package struct DefinitionProblem: Sendable, Hashable, CustomStringConvertible {
    package var file: String
    package var line: Int?
    package var text: String

    package init(file: String, line: Int?, text: String) { (self.file, self.line, self.text) = (file, line, text) }

    package var description: String { "\(file):\(line.map { "\($0):" } ?? "") \(text)" }
}

/// All that is wrong with a file, in the order of its lines.
package struct DefinitionProblems: Error, Sendable, CustomStringConvertible {
    package var problems: [DefinitionProblem]

    package init(_ problems: [DefinitionProblem]) { self.problems = problems }

    package var description: String { problems.map(\.description).joined(separator: "\n") }
}

/// Collects them while a file is read.
final class ProblemLog {
    let file: String
    private(set) var problems: [DefinitionProblem] = []

    init(file: String) { self.file = file }

    func add(_ text: String, line: Int?) { problems.append(DefinitionProblem(file: file, line: line, text: text)) }

    func check() throws(DefinitionProblems) {
        guard problems.isEmpty else {
            throw DefinitionProblems(problems.sorted { ($0.line ?? 0, $0.text) < ($1.line ?? 0, $1.text) })
        }
    }
}
