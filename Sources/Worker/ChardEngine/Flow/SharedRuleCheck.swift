/// Rejects at startup the throttles, fairness and named limits that cannot work. Options in Swift code pass no other
/// check.
enum SharedRuleCheck {
    static func check(_ tasks: [(name: String, rules: FlowRules)]) throws(CeleryError) {
        // The first task with each named rule, which the others are compared with.
        var first: [String: (task: String, form: String)] = [:]
        for (task, rules) in tasks {
            if let problem = problem(of: rules) { throw .notRunning("task \(task): \(problem)") }
            for (rule, form) in sharedForms(of: rules, task: task) {
                let (other, expected) = first[rule] ?? (task, form)
                first[rule] = (other, expected)
                guard form != expected else { continue }
                throw .notRunning(
                    "the tasks \(other) and \(task) share the \(rule), but one has \(expected) and the other \(form); "
                        + "make them equal, or use two names"
                )
            }
        }
    }

    /// Each named rule of a task, with the settings that all tasks with that rule must agree on.
    private static func sharedForms(of rules: FlowRules, task: String) -> [(rule: String, form: String)] {
        var forms: [(rule: String, form: String)] = []
        if let rule = rules.throttle {
            let rates = rule.rates.sorted { $0.period < $1.period }.map(\.description).joined(separator: ", ")
            forms.append(("throttle \"\(rule.name ?? task)\"", "[\(rates)] with \(rule.key.count.counted("key"))"))
        }
        if let rule = rules.concurrency, let name = rule.name {
            forms.append(("concurrency limit \"\(name)\"", "\(rule.limit) with \(rule.key.count.counted("key"))"))
        }
        return forms
    }

    /// Why a task's rules are invalid, or nil if they are valid.
    private static func problem(of rules: FlowRules) -> String? {
        let names = [rules.throttle?.name, rules.concurrency?.name].compactMap(\.self)
        if let name = names.first(where: { !FlowRules.isName($0) }) {
            return "the name \"\(name)\" must be \(FlowRules.nameForm)"
        }
        if let rule = rules.throttle {
            if Set(rule.rates.map(\.period)).count < rule.rates.count {
                return "its throttle has two rates with one period; remove one"
            }
            if case .fixed(let cost) = rule.cost, cost < 0 || cost > rule.narrowest?.count ?? .max {
                return "its throttle's cost must be from 0 to the count of each rate, not \(cost)"
            }
        }
        if let rule = rules.fair {
            if rule.key.isEmpty { return "fair needs a key; name the argument that identifies a customer" }
            if !rule.weights.values.allSatisfy(Fairness.weightRange.contains) {
                return "fair needs weights from 0.001 to 1000"
            }
        }
        return nil
    }
}
