import CeleryProtocol
import OrderedCollections

/// The outcome of a test case.
package struct ProcessTestResult: Sendable {
    /// A run that goes wrong can have a problem in every transition, so only the first ones are reported.
    private static let maxProblems = 10
    private static let maxFailureLength = 2000
    private static let maxStepWidth = 40
    private static let maxLineLength = 200

    package let name: String
    package let file: String
    package let failures: [DefinitionProblem]
    let state: ProcessState
    /// The virtual milliseconds that the run took.
    let elapsed: Int
    /// What the unfinished processes were waiting for at the end.
    let waiting: [String]
    let calls: [TestRun.Call]
    let timeline: [TestRun.TimelineEntry]

    init(_ run: TestRun) {
        let test = run.test
        name = test.name
        file = test.file
        state = run.root.state
        elapsed = run.elapsed
        waiting = run.waiting
        calls = run.calls
        timeline = run.timeline
        let allFailures = run.problems.prefix(Self.maxProblems) + test.expectation.failures(of: run)
        failures = allFailures.map { failure in
            let text = ProcessText.line(failure.text, Self.maxFailureLength)
            return DefinitionProblem(file: test.file, line: failure.line ?? test.line, text: text)
        }
    }

    package var isPassed: Bool { failures.isEmpty }

    /// The timeline in aligned columns.
    ///
    /// - Parameter limit: How many of the last events to show, or nil for all.
    package func lines(limit: Int?) -> [String] {
        let rows = timeline.suffix(limit ?? .max).map {
            (time: ProcessText.duration($0.time), step: $0.step, text: $0.text)
        }
        let timeWidth = rows.map(\.time.count).max() ?? 0
        let stepWidth = min(Self.maxStepWidth, rows.map(\.step.count).max() ?? 0)

        var lines: [String] = []
        let omitted = timeline.count - rows.count
        if omitted > 0 { lines.append("(\(omitted) earlier events; --verbose shows all)") }
        for row in rows {
            let time = Self.padded(row.time, to: timeWidth)
            let step = Self.padded(row.step, to: stepWidth)
            lines.append("\(time)  \(step)  \(ProcessText.line(row.text, Self.maxLineLength))")
        }
        return lines + waiting
    }

    private static func padded(_ text: String, to width: Int) -> String {
        text + String(repeating: " ", count: max(0, width - text.count))
    }

    package var json: CeleryValue {
        func text(_ text: String?) -> CeleryValue { text.map(CeleryValue.string) ?? .null }
        let steps = state.steps.map { name, step in (name, CeleryValue.string(step.job.status.rawValue)) }
        let calls = calls.map { call -> CeleryValue in
            let target: CeleryMap = [call.fields["input"] == nil ? "task" : "process": .string(call.target)]
            return .map(target.merging(call.fields) { _, field in field })
        }
        let timeline = timeline.map { entry -> CeleryValue in
            [
                "seconds": .double(Double(entry.time) / 1000),
                "step": .string(entry.step),
                "text": .string(entry.text),
            ]
        }
        return [
            "file": .string(file),
            "name": .string(name),
            "passed": .bool(isPassed),
            "failures": .array(failures.map { .string($0.description) }),
            "status": .string(state.status.rawValue),
            "output": state.output,
            "error": text(state.reason),
            "error_type": text(state.errorType?.name),
            "seconds": .double(Double(elapsed) / 1000),
            "steps": .map(CeleryMap(uniqueKeysWithValues: steps)),
            "waiting": .array(waiting.map(CeleryValue.string)),
            "calls": .array(calls),
            "timeline": .array(timeline),
        ]
    }
}
