import CeleryProtocol
import OrderedCollections

/// The outcome of a test case.
package struct ProcessTestResult: Sendable {
    package let name: String
    package let file: String
    package let failures: [DefinitionProblem]
    let state: ProcessState
    let elapsed: Int
    let waiting: [String]
    let calls: [TestRun.Call]
    let timeline: [TestRun.Moment]

    init(_ run: TestRun) {
        let test = run.test
        name = test.name
        file = test.file
        state = run.root.state
        elapsed = run.elapsed
        waiting = run.waiting
        calls = run.calls
        timeline = run.timeline
        failures = (run.problems.prefix(10) + test.expectation.failures(of: run)).map {
            DefinitionProblem(file: test.file, line: $0.line ?? test.line, text: ProcessText.line($0.text, 2000))
        }
    }

    package var isPassed: Bool { failures.isEmpty }

    /// The timeline in aligned columns.
    ///
    /// - Parameter limit: Only the last lines. nil: all.
    package func lines(limit: Int?) -> [String] {
        let rows = timeline.suffix(limit ?? .max).map { (ProcessText.duration($0.time), $0.step, $0.text) }
        let times = rows.map(\.0.count).max() ?? 0
        let steps = min(40, rows.map(\.1.count).max() ?? 0)
        func pad(_ text: String, _ width: Int) -> String {
            text + String(repeating: " ", count: max(0, width - text.count))
        }
        let omitted = timeline.count - rows.count
        return (omitted > 0 ? ["(\(omitted) earlier events; --verbose shows all)"] : [])
            + rows.map { "\(pad($0, times))  \(pad($1, steps))  \(ProcessText.line($2, 200))" } + waiting
    }

    package var json: CeleryValue {
        func text(_ text: String?) -> CeleryValue { text.map(CeleryValue.string) ?? .null }
        let steps = state.steps.map { ($0, CeleryValue.string($1.job.status.rawValue)) }
        let calls = calls.map { call -> CeleryValue in
            let target: CeleryMap = [call.fields["input"] == nil ? "task" : "process": .string(call.target)]
            return .map(target.merging(call.fields) { $1 })
        }
        let timeline = timeline.map { moment -> CeleryValue in
            [
                "seconds": .double(Double(moment.time) / 1000), "step": .string(moment.step),
                "text": .string(moment.text),
            ]
        }
        return [
            "file": .string(file), "name": .string(name), "passed": .bool(isPassed),
            "failures": .array(failures.map { .string($0.description) }), "status": .string(state.status.rawValue),
            "output": state.output, "error": text(state.reason), "error_type": text(state.errorType?.name),
            "seconds": .double(Double(elapsed) / 1000), "steps": .map(CeleryMap(uniqueKeysWithValues: steps)),
            "waiting": .array(waiting.map(CeleryValue.string)), "calls": .array(calls), "timeline": .array(timeline),
        ]
    }
}
