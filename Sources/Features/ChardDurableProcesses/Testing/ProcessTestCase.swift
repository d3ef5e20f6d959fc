import CeleryProtocol
import OrderedCollections

/// One run of a definition with stubbed calls and virtual time, and what is expected of it.
package struct ProcessTestCase: Sendable {
    /// A request from outside, at a fixed time.
    struct Event: Sendable {
        /// Milliseconds after the start.
        var time: Int
        var command: ProcessCommand
        /// The name of the subprocess that receives the event, or nil for the process under test.
        var subprocess: String?
        var line: Int?
    }

    /// 2030-01-01T00:00:00Z. It is fixed so that a test gives the same result every day.
    static let defaultStart = 1_893_456_000_000

    package let name: String
    let file: String
    var line: Int?
    let definition: ProcessDefinition
    /// The definitions that subprocesses can use.
    let library: [ProcessDefinition]
    /// The input, which the definition has checked.
    var input = CeleryMap()
    var id = "test"
    var project: String?
    /// When the process starts, in milliseconds since 1970.
    var start = defaultStart
    /// The stubs by their names. See `Stub.names`.
    var stubs: [String: Stub] = [:]
    var events: [Event] = []
    var expectation = Expectation()
    /// Whether tasks return a ``DryRunResult``, and approvals and signals arrive at once.
    var isDryRun = false

    /// Runs the case in virtual time.
    ///
    /// - Parameter limit: The number of transitions after which the case fails.
    package func run(limit: Int = 100_000) -> ProcessTestResult {
        var run = TestRun(self)
        run.finish(limit: limit)
        return ProcessTestResult(run)
    }
}

extension ProcessTestCase {
    /// Creates a dry run, which needs no test file.
    ///
    /// - Parameters:
    ///   - others: The definitions of its subprocesses. A missing one returns a ``DryRunResult``.
    ///   - results: The results to use instead of made-up ones, each under the name that a stub would have.
    ///   - now: When the process starts, in milliseconds since 1970.
    /// - Throws: `TemplateError` for wrong input, or for a result that matches no step.
    package init(
        dryRunOf definition: ProcessDefinition,
        file: String,
        others: [ProcessDefinition],
        input: CeleryMap,
        results: [(name: String, value: CeleryValue)],
        now: Int
    ) throws(TemplateError) {
        self.init(name: "dry run", file: file, definition: definition, library: [definition] + others)
        self.input = try definition.checked(input)
        start = now
        isDryRun = true

        let targets = TestTargets(definition, library)
        for (name, value) in results {
            let isSignalStep = definition[name]?.isSignal == true
            if !isSignalStep, let problem = targets.problem(withStub: name) { throw TemplateError("--stub \(problem)") }
            stubs[name] = Stub(replies: [Stub.Reply(outcome: .result(value))])
        }
    }
}

extension [ProcessDefinition] {
    /// The version that a start would choose.
    func latest(_ name: String, _ range: VersionRange) -> ProcessDefinition? {
        filter { $0.name == name && range.contains($0.version) }.max { $0.version < $1.version }
    }
}
