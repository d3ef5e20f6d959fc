import CeleryProtocol

/// Why a task can never be charged to its throttle.
struct CostProblem: Error {
    var text: String
    var advice: String
}

extension FlowKeys {
    /// What a start of the task uses of its throttle. A fraction is rounded up.
    func cost(of run: TaskRun) async throws -> Result<Int, CostProblem> {
        guard let rule = run.holds?.rules.throttle else { return .success(0) }
        let cost: Int
        switch rule.cost {
        case .fixed(let number): cost = number
        case .argument(let name):
            let value = try await arguments(of: run)[name]
            let number = value?.doubleValue ?? value?.stringValue.flatMap(Double.init)
            guard let number, number >= 0, let whole = Int(exactly: number.rounded(.up)) else {
                let fault = value == nil ? "is missing" : "is not a number of at least 0"
                let text = "its throttle's cost is the argument \"\(name)\", which \(fault)"
                return .failure(CostProblem(text: text, advice: "send it again with a number"))
            }
            cost = whole
        }

        guard let rate = rule.narrowest, cost > rate.count else { return .success(cost) }
        let text = "its cost of \(cost) exceeds its throttle's rate of \(rate)"
        return .failure(CostProblem(text: text, advice: "split the work, or raise the rate"))
    }
}

extension Admission.Refusal {
    /// The rejection of a task whose cost its throttle can never grant.
    static func impossibleCost(_ run: TaskRun, _ problem: CostProblem) -> Self {
        let text = "Task \(run.message.label) can never start: \(problem.text)"
        let exception = ExceptionRecord(type: "ValueError", message: [.string("\(text); \(problem.advice)")])
        var refusal = Self(reason: .invalid, sender: Sender(run.message, .failure, exception), text: text)
        refusal.advice = problem.advice
        refusal.message = run.message
        refusal.ignoresResult = run.ignoresResult
        return refusal
    }
}

extension Throttled {
    /// The Python exception that stands for `Throttled` in results and events.
    private static let module = "chard_worker"
    private static let type = "Throttled"

    /// The retry that this error causes, with the exception that a Python client sees.
    func outcome(traceback: String = "") -> Outcome {
        let exception = ExceptionRecord(module: Self.module, type: Self.type, message: [.double(delay / .seconds(1))])
        return .retry(after: delay, exception, traceback: traceback)
    }

    /// Returns nil unless the outcome is the retry of a throttled task.
    init?(_ outcome: Outcome) {
        guard case .retry(let delay, let exception?, _) = outcome, exception.module == Self.module,
            exception.type == Self.type
        else { return nil }
        self.init(delay)
    }
}
