import CeleryProtocol
import OrderedCollections
import Yams

/// What a test case expects. Only the status is always checked.
struct Expectation: Sendable {
    /// An expectation that does not hold, and its line in the test file.
    typealias Failure = (text: String, line: Int?)

    /// A task or a subprocess that the process is expected to call.
    struct Call: Sendable {
        var target: String
        /// The values of `args`, `kwargs`, `input`, `queue` and `at`, as far as they are given.
        var fields = CeleryMap()
        var line: Int?
    }

    private var status = ProcessState.Status.completed
    private var output: CeleryValue?
    private var error: String?
    private var errorType: String?
    private var steps: [(job: Job, status: JobState.Status, line: Int?)] = []
    private var calls: [Call]?
    private var elapsed: Int?
    /// The line of each key of `expect`.
    private var lines: [String: Int] = [:]

    init() {}

    init(_ section: DefinitionSection, _ targets: TestTargets) {
        section.expect(["status", "output", "error", "error_type", "steps", "calls", "elapsed"])
        for entry in section.entries { lines[entry.name] = entry.line }
        status = Self.enumValue(at: "status", in: section, among: ProcessState.Status.allCases) ?? status
        output = section.literal("output")
        elapsed = section.duration("elapsed")
        error = section.text("error")
        errorType = section.text("error_type")
        if let expected = section.map("steps", titled: "expect.steps") {
            read(steps: expected, of: targets.definitions[0])
        }
        if section["calls"] != nil {
            calls = section.items("calls").compactMap { Self.call($0, targets: targets, log: section.log) }
        }
    }

    private mutating func read(steps section: DefinitionSection, of definition: ProcessDefinition) {
        let statuses: [JobState.Status] = [
            .pending, .running, .resting, .done, .failed, .skipped, .undoing, .undoResting, .undone,
        ]
        for entry in section.entries {
            let job = TestTargets.job(entry.name[...])
            if definition[job.step] == nil {
                let names = definition.steps.map(\.name).joined(separator: ", ")
                section.report("is not a step; use one of \(names)", entry.name)
            }
            if let status = Self.enumValue(at: entry.name, in: section, among: statuses) {
                steps.append((job, status, entry.line))
            }
        }
    }

    /// The case that the key's string names. `words` are the valid cases, which a problem lists.
    private static func enumValue<Word: RawRepresentable<String>>(
        at key: String,
        in section: DefinitionSection,
        among words: [Word]
    ) -> Word? {
        guard let text = section.text(key) else { return nil }
        if let word = Word(rawValue: text) { return word }
        section.report("must be one of \(words.map(\.rawValue).joined(separator: ", ")), not \(text)", key)
        return nil
    }

    /// Reads an item of `calls`, which is a name or a map.
    private static func call(_ node: Node, targets: TestTargets, log: ProblemLog) -> Call? {
        var call = Call(target: node.scalar?.string ?? "", line: node.mark?.line)
        if node.scalar == nil {
            guard let section = DefinitionSection(node, "call", log) else { return nil }
            guard let kind = section.choice(of: ["task", "process"]), let target = section.text(kind) else {
                section.report("needs the name of a task or a process, as in {task: shop.charge, args: [7]}")
                return nil
            }
            let keys = kind == "task" ? ["args", "kwargs", "queue"] : ["input"]
            section.expect([kind, "at"] + keys)
            call.target = target
            for key in keys { call.fields[key] = section.literal(key) }
            call.fields["at"] = section.duration("at").map { .string(ProcessText.duration($0)) }
        }

        guard targets.calls.contains(call.target) else {
            let names = targets.calls.sorted().joined(separator: ", ")
            log.add("call \(call.target) matches no task or subprocess; use one of \(names)", line: call.line)
            return nil
        }
        return call
    }

    // MARK: Checking

    /// Everything in which the finished run differs from the expectation.
    func failures(of run: TestRun) -> [Failure] {
        var failures: [Failure] = []
        func fail(_ key: String, _ expected: String, _ actual: String, line: Int? = nil) {
            failures.append(("expected \(key) \(expected), got \(actual)", line ?? lines[key]))
        }

        let state = run.root.state
        if state.status != status {
            let details = [state.reason].compactMap(\.self) + run.waiting
            fail("status", status.rawValue, ([state.status.rawValue] + details).joined(separator: "; "))
        }
        if let output, !output.matches(state.output) {
            fail("output", ProcessText.json(output), ProcessText.json(state.output))
        }
        if let error, !Self.reason(of: state, contains: error) {
            fail("error", "containing \"\(error)\"", state.reason.map { "\"\($0)\"" } ?? "none")
        }
        if let errorType, !ErrorType.matches(state.errorType, errorType) {
            fail("error_type", errorType, state.errorType?.name ?? "none")
        }
        for (job, status, line) in steps where state[job].status != status {
            fail("step \(job) to be", status.rawValue, state[job].status.rawValue, line: line)
        }
        if let elapsed, elapsed != run.elapsed {
            fail("elapsed", ProcessText.duration(elapsed), ProcessText.duration(run.elapsed))
        }
        if let failure = firstDifference(from: run.calls) { failures.append(failure) }
        return failures
    }

    private static func reason(of state: ProcessState, contains text: String) -> Bool {
        guard let reason = state.reason else { return false }
        return reason.contains(text)
    }

    /// The first call that is not as expected. After one difference, the following calls would all differ too.
    private func firstDifference(from actualCalls: [TestRun.Call]) -> Failure? {
        guard let calls else { return nil }
        for (index, call) in calls.enumerated() {
            let title = "expected call \(index + 1) to be \(call.target)"
            guard index < actualCalls.count else { return ("\(title), got no further call", call.line) }
            guard call.target == actualCalls[index].target else {
                return ("\(title), got \(actualCalls[index].target)", call.line)
            }
            for (key, expected) in call.fields {
                let actual = actualCalls[index].fields[key] ?? .null
                guard !expected.matches(actual) else { continue }
                let text = "\(title) with \(key) \(ProcessText.json(expected)), got \(ProcessText.json(actual))"
                return (text, call.line)
            }
        }
        guard actualCalls.count > calls.count else { return nil }
        return ("expected no call \(calls.count + 1), got \(actualCalls[calls.count].text)", lines["calls"])
    }
}

extension CeleryValue {
    /// Equality that ignores the order of keys, and types that YAML cannot express.
    fileprivate func matches(_ other: CeleryValue) -> Bool {
        switch (self, other) {
        case (.array(let left), .array(let right)): left.elementsEqual(right) { $0.matches($1) }
        case (.map(let left), .map(let right)):
            left.count == right.count && left.allSatisfy { key, value in right[key].map(value.matches) ?? false }
        case (.int(let whole), .double(let number)), (.double(let number), .int(let whole)):
            Int(exactly: number) == whole
        case (.int(let whole), .decimal(let digits)): Double(digits) == Double(whole)
        case (.double(let number), .decimal(let digits)): Double(digits) == number
        case (.string(let left), .datetime(let right)), (.string(let left), .date(let right)): left == right
        default: self == other
        }
    }
}
