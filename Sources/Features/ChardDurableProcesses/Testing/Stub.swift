import CeleryProtocol

/// What a task or a subprocess reports in a test.
struct Stub: Sendable {
    struct Reply: Sendable {
        enum Outcome: Sendable {
            case result(CeleryValue)
            case error(String, type: ErrorType?, inDoubt: Bool)
            case never
        }

        var outcome = Outcome.result(.null)
        /// Milliseconds until it reports.
        var takes = 0

        var isSuccess: Bool { if case .result = outcome { true } else { false } }

        func command(for call: Int) -> ProcessCommand? {
            switch outcome {
            case .result(let value): .succeeded(call: call, value)
            case .error(let text, let type, let inDoubt): .failed(call: call, text, type: type, inDoubt: inDoubt)
            case .never: nil
            }
        }
    }

    /// One for each call, in order. The last one repeats. Never empty.
    var replies: [Reply]

    /// The names that a stub for this call can have, the most specific first.
    ///
    /// - Parameter target: The task or subprocess that is called.
    static func names(_ job: Job, isUndo: Bool, of process: String, isRoot: Bool, target: String?) -> [String] {
        let item = job.item.map { [Job(job.step, item: $0).description] } ?? []
        let steps = (item + [job.step]).map { isUndo ? "\($0).undo" : $0 }
        return steps.flatMap { (isRoot ? [$0] : []) + ["\(process)/\($0)"] } + [target].compactMap(\.self)
    }
}
