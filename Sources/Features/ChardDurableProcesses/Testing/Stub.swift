import CeleryProtocol

/// What a task or a subprocess reports in a test.
struct Stub: Sendable {
    /// What one call reports, and when.
    struct Reply: Sendable {
        enum Outcome: Sendable {
            case result(CeleryValue)
            case error(String, type: ErrorType?, inDoubt: Bool)
            /// The call never reports.
            case never
        }

        var outcome = Outcome.result(.null)
        /// The milliseconds until the call reports.
        var takes = 0

        var isSuccess: Bool { if case .result = outcome { true } else { false } }

        /// The report for a call, or nil if it never reports.
        func command(for call: Int) -> ProcessCommand? {
            switch outcome {
            case .result(let value): .succeeded(call: call, value)
            case .error(let text, let type, let inDoubt): .failed(call: call, text, type: type, inDoubt: inDoubt)
            case .never: nil
            }
        }
    }

    /// One reply for each call, in order. There is at least one, and the last one repeats.
    var replies: [Reply]

    /// The names that a stub for this call can have, the most specific first.
    ///
    /// - Parameters:
    ///   - isRoot: Whether `process` is the process under test, whose name a stub may omit.
    ///   - target: The task or subprocess that is called.
    static func names(_ job: Job, isUndo: Bool, of process: String, isRoot: Bool, target: String?) -> [String] {
        var jobNames = [job.step]
        if let item = job.item { jobNames.insert(Job(job.step, item: item).description, at: 0) }

        var names: [String] = []
        for jobName in jobNames {
            let name = isUndo ? "\(jobName).undo" : jobName
            if isRoot { names.append(name) }
            names.append("\(process)/\(name)")
        }
        if let target { names.append(target) }
        return names
    }
}
