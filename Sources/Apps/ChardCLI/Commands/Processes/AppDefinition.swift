import CeleryWorker
import ChardDurableProcesses
import ChardPython

/// A process definition that the app of `-A` has built in Python. `processes/builder_export.py` exports it as YAML.
struct AppDefinition {
    /// The app's definitions. There are none without `-A`.
    static let all = (PythonApp.current?.loader.processDefinitions ?? []).map(AppDefinition.init)

    /// The Python file that builds the definition.
    let file: String
    /// The arguments that select the definition: its name, and its file if that is on the command line.
    let selectors: [String]
    private let yaml: String
    /// The file and line of the Python code that made each line of the YAML.
    private let origins: [CeleryValue]

    private init(_ value: CeleryValue) {
        file = value["file"]?.stringValue ?? ""
        selectors = value["selectors"]?.arrayValue?.compactMap(\.stringValue) ?? []
        yaml = value["yaml"]?.stringValue ?? ""
        origins = value["places"]?.arrayValue ?? []
    }

    static func selected(by argument: String) -> [AppDefinition] { all.filter { $0.selectors.contains(argument) } }

    /// Parses and validates the definition.
    ///
    /// - Throws: The definition's problems, with their lines in the Python code.
    func read() throws(DefinitionProblems) -> DefinitionPaths.Source {
        do {
            return .init(file: file, yaml: yaml, definition: try DefinitionFile.read(yaml, file: file))
        } catch {
            throw DefinitionProblems(error.problems.map(locatedInPython))
        }
    }

    /// Replaces a problem's line in the YAML with the Python code that made that line.
    private func locatedInPython(_ problem: DefinitionProblem) -> DefinitionProblem {
        let lineIndex = max(0, (problem.line ?? 1) - 1)
        let origin = origins.dropFirst(lineIndex).first?.arrayValue
        return DefinitionProblem(
            file: origin?.first?.stringValue ?? file,
            line: origin?.last?.intValue,
            text: problem.text
        )
    }
}
