import CeleryProtocol
import OrderedCollections
import Yams

/// What a test case expects. Only the status is always checked.
struct Expectation: Sendable {
    struct Call: Sendable {
        var target: String
        /// `args`, `kwargs`, `input`, `queue` and `at`, as far as they are given.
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
    /// By key.
    private var lines: [String: Int] = [:]

    init() {}

    init(_ section: DefinitionSection, _ targets: TestTargets) {
        section.expect(["status", "output", "error", "error_type", "steps", "calls", "elapsed"])
        for entry in section.entries { lines[entry.name] = entry.line }
        status = Self.word(section, "status", of: ProcessState.Status.allCases) ?? status
        output = section.literal("output")
        elapsed = section.duration("elapsed")
        error = section.text("error")
        errorType = section.text("error_type")
        if let expected = section.map("steps", titled: "expect.steps") { read(steps: expected, targets.definitions[0]) }
        if section["calls"] != nil { calls = section.items("calls").compactMap { Self.call($0, targets, section.log) } }
    }

    private mutating func read(steps section: DefinitionSection, _ definition: ProcessDefinition) {
        let statuses: [JobState.Status] = [
            .pending, .running, .resting, .done, .failed, .skipped, .undoing, .undoResting, .undone,
        ]
        for entry in section.entries {
            let job = TestTargets.job(entry.name[...])
            if definition[job.step] == nil {
                let known = definition.steps.map(\.name).joined(separator: ", ")
                section.complain("is not a step; use one of \(known)", entry.name)
            }
            if let status = Self.word(section, entry.name, of: statuses) { steps.append((job, status, entry.line)) }
        }
    }

    private static func word<Word: RawRepresentable<String>>(
        _ section: DefinitionSection,
        _ key: String,
        of words: [Word]
    ) -> Word? {
        guard let text = section.text(key) else { return nil }
        if let word = Word(rawValue: text) { return word }
        section.complain("must be one of \(words.map(\.rawValue).joined(separator: ", ")), not \(text)", key)
        return nil
    }

    private static func call(_ node: Node, _ targets: TestTargets, _ log: ProblemLog) -> Call? {
        var call = Call(target: node.scalar?.string ?? "", line: node.mark?.line)
        if node.scalar == nil {
            guard let section = DefinitionSection(node, "call", log) else { return nil }
            guard let kind = section.choice(of: ["task", "process"]), let target = section.text(kind) else {
                section.complain("needs the name of a task or a process, as in {task: shop.charge, args: [7]}")
                return nil
            }
            let keys = kind == "task" ? ["args", "kwargs", "queue"] : ["input"]
            section.expect([kind, "at"] + keys)
            call.target = target
            for key in keys { call.fields[key] = section.literal(key) }
            call.fields["at"] = section.duration("at").map { .string(ProcessText.duration($0)) }
        }
        guard targets.calls.contains(call.target) else {
            let known = targets.calls.sorted().joined(separator: ", ")
            log.add("call \(call.target) matches no task or subprocess; use one of \(known)", line: call.line)
            return nil
        }
        return call
    }

    // MARK: Checking

    func failures(of run: TestRun) -> [(text: String, line: Int?)] {
        var failures: [(text: String, line: Int?)] = []
        func fail(_ key: String, _ wanted: String, _ found: String, line: Int? = nil) {
            failures.append(("expected \(key) \(wanted), got \(found)", line ?? lines[key]))
        }
        let state = run.root.state
        if state.status != status {
            let details = [state.reason].compactMap(\.self) + run.waiting
            fail("status", status.rawValue, ([state.status.rawValue] + details).joined(separator: "; "))
        }
        if let output, !output.matches(state.output) {
            fail("output", ProcessText.json(output), ProcessText.json(state.output))
        }
        if let error, state.reason?.contains(error) != true {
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
        if let failure = firstDifference(run.calls) { failures.append(failure) }
        return failures
    }

    /// After one difference, the following calls would all differ too.
    private func firstDifference(_ made: [TestRun.Call]) -> (text: String, line: Int?)? {
        guard let calls else { return nil }
        for (place, call) in calls.enumerated() {
            let title = "expected call \(place + 1) to be \(call.target)"
            guard place < made.count else { return ("\(title), got no further call", call.line) }
            guard call.target == made[place].target else { return ("\(title), got \(made[place].target)", call.line) }
            for (key, wanted) in call.fields {
                let found = made[place].fields[key] ?? .null
                guard !wanted.matches(found) else { continue }
                return ("\(title) with \(key) \(ProcessText.json(wanted)), got \(ProcessText.json(found))", call.line)
            }
        }
        guard made.count > calls.count else { return nil }
        return ("expected no call \(calls.count + 1), got \(made[calls.count].text)", lines["calls"])
    }
}

extension CeleryValue {
    /// Equality that ignores the order of keys, and types that YAML cannot express.
    fileprivate func matches(_ other: CeleryValue) -> Bool {
        switch (self, other) {
        case (.array(let mine), .array(let theirs)): mine.elementsEqual(theirs) { $0.matches($1) }
        case (.map(let mine), .map(let theirs)):
            mine.count == theirs.count && mine.allSatisfy { key, value in theirs[key].map(value.matches) ?? false }
        case (.int(let whole), .double(let number)), (.double(let number), .int(let whole)):
            Int(exactly: number) == whole
        case (.int(let whole), .decimal(let digits)): Double(digits) == Double(whole)
        case (.double(let number), .decimal(let digits)): Double(digits) == number
        case (.string(let mine), .datetime(let theirs)), (.string(let mine), .date(let theirs)): mine == theirs
        default: self == other
        }
    }
}
