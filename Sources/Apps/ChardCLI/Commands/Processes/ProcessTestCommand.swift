import ArgumentParser
import CeleryWorker
import ChardDurableProcesses
import ChardServices
import Foundation

/// `chard process test`: runs test files, or makes a dry run of one definition.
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

    /// How many lines of a failed case's timeline are printed without `--verbose`.
    private static let maxTimelineLines = 60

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
        let paths = try pathsToRun()
        guard !paths.isEmpty else { throw ValidationError("name the tests, or one definition for a dry run") }

        guard let definition = try paths.filter(Self.namesDefinition).first else {
            guard input == nil, stubs.isEmpty else {
                throw ValidationError("--input and --stub are for a dry run; pass a definition instead of tests")
            }
            let testCases = try output.reportingProblems { try cases(in: paths) }
            return try report(testCases.map { $0.run() })
        }

        guard paths.count == 1, pattern == nil else {
            throw ValidationError(
                "\(definition) is not named *.test.yaml; a dry run takes one definition, without other files or --case"
            )
        }
        try dryRun(definition)
    }

    /// The arguments without the Python files that accompany others. Those only add their definitions.
    private func pathsToRun() throws -> [String] {
        guard paths.count > 1 else { return paths }
        return try paths.filter { path in
            try !path.hasSuffix(".py") || DefinitionPaths.appDefinitions(selectedBy: path).isEmpty
        }
    }

    /// Whether an argument is a definition, as opposed to a test file or a folder of them.
    private static func namesDefinition(_ argument: String) throws -> Bool {
        if try !DefinitionPaths.appDefinitions(selectedBy: argument).isEmpty { return true }
        return try !DefinitionPaths.isFolder(argument) && !DefinitionPaths.isTest(argument)
    }

    /// Reads the test files, and returns the cases that `--case` selects.
    private func cases(in paths: [String]) throws -> [ProcessTestCase] {
        var cases: [ProcessTestCase] = []
        var problems: [DefinitionProblem] = []
        var library = DefinitionLibrary()
        for file in try paths.flatMap(Self.testFiles(at:)) {
            do {
                let tests = try ProcessTestFile(try DefinitionPaths.text(file), file: file)
                cases += try tests.cases(
                    with: try library.definitions(forFile: file, additionalPaths: tests.definitionPaths)
                )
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

    private static func testFiles(at path: String) throws -> [String] {
        guard try DefinitionPaths.isFolder(path) else { return [path] }
        let files = try DefinitionPaths.yamlFiles(in: path).filter(DefinitionPaths.isTest)
        guard !files.isEmpty else { throw ValidationError("\(path) contains no test file (*.test.yaml)") }
        return files
    }

    /// Prints the results, and throws if any case has failed.
    private func report(_ results: [ProcessTestResult]) throws {
        let failed = results.count { !$0.isPassed }
        if output.json {
            let report = CeleryValue.map([
                "passed": .int(results.count - failed),
                "failed": .int(failed),
                "cases": .array(results.map(\.json)),
            ])
            report.printAsJSON()
        } else {
            for result in results { show(result) }
            print("\(results.count - failed) passed, \(failed) failed")
        }
        if failed > 0 { throw ExitCode.failure }
    }

    /// Prints one case, with its timeline if it has failed or `--verbose` is set.
    private func show(_ result: ProcessTestResult) {
        print("\(result.isPassed ? "ok  " : "FAIL")  \(result.file): \(result.name)")
        for failure in result.failures { print("      \(failure)") }
        guard verbose || !result.isPassed else { return }

        let timeline = result.lines(limit: verbose ? nil : Self.maxTimelineLines)
        print("\n" + timeline.map { "      \($0)\n" }.joined())
    }

    private func dryRun(_ file: String) throws {
        let stubResults = try stubs.map(Self.parseStub)
        let result = try output.reportingProblems { try dryRunCase(of: file, stubResults: stubResults).run() }
        if output.json {
            result.json.printAsJSON()
        } else {
            print(result.lines(limit: nil).joined(separator: "\n"))
        }
        guard !result.isPassed else { return }

        for failure in result.failures { StandardError.write("error: \(failure)") }
        StandardError.write("note: tasks return placeholders in a dry run; set a result with --stub STEP=JSON")
        throw ExitCode.failure
    }

    /// Splits `STEP=JSON` into the name of a step or task, and its result.
    private static func parseStub(_ text: String) throws -> (String, CeleryValue) {
        let parts = text.split(separator: "=", maxSplits: 1).map(String.init)
        guard parts.count == 2 else {
            throw ValidationError("--stub must name a step and its result, as in charge='{\"id\": 7}'")
        }
        return (parts[0], try ProcessOptions.value(parts[1], describedAs: "the result of --stub \(parts[0])"))
    }

    /// Builds the test case for the latest version of the one process that the argument selects.
    private func dryRunCase(of file: String, stubResults: [(String, CeleryValue)]) throws -> ProcessTestCase {
        let built = try DefinitionPaths.appDefinitions(selectedBy: file)
        let versions = try DefinitionPaths.read(built.isEmpty ? [file] : [], and: built).map(\.definition)
        let names = Set(versions.map(\.name)).sorted()
        guard names.count == 1, let definition = versions.max(by: { $0.version < $1.version }) else {
            throw ValidationError("a dry run takes one process; add its name: \(names.joined(separator: ", "))")
        }

        let others = try Self.possibleSubprocesses(of: definition, file: file, isFromApp: !built.isEmpty)
        return try ProcessTestCase(
            dryRunOf: definition,
            file: file,
            others: others,
            input: try ProcessOptions.map(input ?? "{}", describedAs: "--input"),
            results: stubResults,
            now: Int(Timestamp.fromNow(.zero).microsecondsSince1970 / 1000)
        )
    }

    /// The definitions that a dry run can start as subprocesses. None are read unless the definition has such a step.
    private static func possibleSubprocesses(
        of definition: ProcessDefinition,
        file: String,
        isFromApp: Bool
    ) throws -> [ProcessDefinition] {
        guard definition.steps.contains(where: { $0.kind == "process" }) else { return [] }
        if isFromApp { return try DefinitionPaths.read([], and: AppDefinition.all).map(\.definition) }

        var library = DefinitionLibrary()
        return try library.definitions(forFile: file, additionalPaths: [])
    }
}
