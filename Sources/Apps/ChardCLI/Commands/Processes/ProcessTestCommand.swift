import ArgumentParser
import CeleryWorker
import ChardDurableProcesses
import ChardServices
import Foundation

/// `chard process test`.
struct ProcessTestCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "test",
        abstract: "Run definitions with stubbed tasks and virtual time. Needs no servers or settings.",
        discussion: """
            Runs the cases in test files (NAME.test.yaml). The exit status is 1 if a case fails.

            If you pass a definition instead, this is a dry run: every task succeeds with a placeholder, and \
            approvals and signals arrive at once. See docs/extras/process-testing.md.

            EXAMPLES:
              chard process test processes/
              chard -A shop process test checkout --input '{"order_id": 42}'
            """
    )

    @OptionGroup var output: JSONOption

    @Argument(help: "Test files, folders that contain them, or one definition: a file or, with -A, a name.")
    var paths: [String]

    @Option(name: .customLong("case"), help: ArgumentHelp("Only cases whose name contains this.", valueName: "text"))
    var pattern: String?

    @Flag(name: .shortAndLong, help: "Also print the timelines of cases that pass.")
    var verbose = false

    @Option(help: "For a dry run: the input, as a JSON object.")
    var input: String?

    @Option(
        name: .customLong("stub"),
        help: ArgumentHelp("For a dry run: the result of a step or task. Can be repeated.", valueName: "step=json")
    )
    var stubs: [String] = []

    func run() throws {
        var paths = paths
        // Beside tests, a Python file only adds its definitions.
        if paths.count > 1 { try paths.removeAll { try $0.hasSuffix(".py") && !DefinitionPaths.built($0).isEmpty } }
        guard !paths.isEmpty else { throw ValidationError("name the tests, or one definition for a dry run") }
        let definitions = try paths.filter {
            try !DefinitionPaths.built($0).isEmpty || !DefinitionPaths.isFolder($0) && !DefinitionPaths.isTest($0)
        }
        guard let definition = definitions.first else {
            guard input == nil, stubs.isEmpty else {
                throw ValidationError("--input and --stub are for a dry run; pass a definition instead of tests")
            }
            return try report(try output.reportingProblems { try cases(in: paths) }.map { $0.run() })
        }
        guard paths.count == 1, pattern == nil else {
            throw ValidationError(
                "\(definition) is not named *.test.yaml; a dry run takes one definition, without other files or --case"
            )
        }
        try dryRun(definition)
    }

    private func cases(in paths: [String]) throws -> [ProcessTestCase] {
        var cases = [ProcessTestCase]()
        var problems = [DefinitionProblem]()
        var library = DefinitionLibrary()
        for file in try paths.flatMap(Self.tests) {
            do {
                let tests = try ProcessTestFile(try DefinitionPaths.text(file), file: file)
                cases += try tests.cases(with: try library.definitions(beside: file, and: tests.definitionPaths))
            } catch let error as DefinitionProblems {
                problems += error.problems.filter { !problems.contains($0) }
            }
        }
        guard problems.isEmpty else { throw DefinitionProblems(problems) }
        guard let pattern else { return cases }
        let selected = cases.filter { $0.name.contains(pattern) }
        if selected.isEmpty { throw ValidationError("no case has \"\(pattern)\" in its name") }
        return selected
    }

    private static func tests(_ path: String) throws -> [String] {
        guard try DefinitionPaths.isFolder(path) else { return [path] }
        let files = try DefinitionPaths.yamlFiles(in: path).filter(DefinitionPaths.isTest)
        guard !files.isEmpty else { throw ValidationError("\(path) contains no test file (*.test.yaml)") }
        return files
    }

    private func report(_ results: [ProcessTestResult]) throws {
        let failed = results.count { !$0.isPassed }
        if output.json {
            let cases = CeleryValue.array(results.map(\.json))
            CeleryValue.map(["passed": .int(results.count - failed), "failed": .int(failed), "cases": cases])
                .printAsJSON()
        } else {
            for result in results {
                print("\(result.isPassed ? "ok  " : "FAIL")  \(result.file): \(result.name)")
                for failure in result.failures { print("      \(failure)") }
                guard verbose || !result.isPassed else { continue }
                print("\n" + result.lines(limit: verbose ? nil : 60).map { "      \($0)\n" }.joined())
            }
            print("\(results.count - failed) passed, \(failed) failed")
        }
        if failed > 0 { throw ExitCode.failure }
    }

    private func dryRun(_ file: String) throws {
        let results = try stubs.map { text in
            let parts = text.split(separator: "=", maxSplits: 1).map(String.init)
            guard parts.count == 2 else {
                throw ValidationError("--stub must name a step and its result, as in charge='{\"id\": 7}'")
            }
            return (parts[0], try ProcessOptions.value(parts[1], "the result of --stub \(parts[0])"))
        }
        let result = try output.reportingProblems {
            let built = try DefinitionPaths.built(file)
            let found = try DefinitionPaths.read(built.isEmpty ? [file] : [], and: built).map(\.definition)
            let names = Set(found.map(\.name)).sorted()
            guard names.count == 1, let definition = found.max(by: { $0.version < $1.version }) else {
                throw ValidationError("a dry run takes one process; add its name: \(names.joined(separator: ", "))")
            }
            var library = DefinitionLibrary()
            var others = [ProcessDefinition]()
            if definition.steps.contains(where: { $0.kind == "process" }) {
                others =
                    built.isEmpty
                    ? try library.definitions(beside: file, and: [])
                    : try DefinitionPaths.read([], and: AppDefinition.all).map(\.definition)
            }
            return try ProcessTestCase(
                dryRunOf: definition,
                file: file,
                others: others,
                input: try ProcessOptions.map(input ?? "{}", "--input"),
                results: results,
                now: Int(Timestamp.fromNow(.zero).microsecondsSince1970 / 1000)
            ).run()
        }
        if output.json { result.json.printAsJSON() } else { print(result.lines(limit: nil).joined(separator: "\n")) }
        guard !result.isPassed else { return }
        for failure in result.failures { StandardError.write("error: \(failure)") }
        StandardError.write("note: tasks return placeholders in a dry run; set a result with --stub STEP=JSON")
        throw ExitCode.failure
    }
}

/// The definitions that tests can use. Each folder is read once.
private struct DefinitionLibrary {
    private var known: [[String]: [ProcessDefinition]] = [:]

    /// The app's, those in the file's folder and its subfolders, and those in `paths`, which are relative to that folder.
    mutating func definitions(beside file: String, and paths: [String]) throws -> [ProcessDefinition] {
        let parent = NSString(string: file).deletingLastPathComponent
        let folder = parent.isEmpty ? "." : parent
        if let definitions = known[[folder] + paths] { return definitions }
        var files = try DefinitionPaths.yamlFiles(in: folder).filter(Self.isDefinition)
        for path in paths {
            do {
                files += try DefinitionPaths.definitions(DefinitionPaths.join(folder, path))
            } catch {
                throw DefinitionProblems([DefinitionProblem(file: file, line: nil, text: "definitions: \(error)")])
            }
        }
        let definitions = try DefinitionPaths.read(files, and: AppDefinition.all).map(\.definition)
        known[[folder] + paths] = definitions
        return definitions
    }

    /// The folder may also contain other YAML, such as queues.yaml.
    private static func isDefinition(_ file: String) -> Bool {
        guard !DefinitionPaths.isTest(file), let text = try? DefinitionPaths.text(file) else { return false }
        return text.range(of: #"(?m)(^|^\{.*)["']?\bprocess["']?\s*:"#, options: .regularExpression) != nil
    }
}
