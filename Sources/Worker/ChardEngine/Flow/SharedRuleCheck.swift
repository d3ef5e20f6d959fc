/// Rejects at startup the throttles, fairness and named limits that cannot work. Options in Swift code pass no other
/// check.
enum SharedRuleCheck {
    /// One task's use of a named rule.
    private struct Use {
        var task: String
        /// The kind and the name of the rule, as an error shows them.
        var rule: String
        /// The settings that all tasks with the rule must agree on, as an error shows them.
        var settings: String
    }

    static func check(_ tasks: [(name: String, rules: FlowRules)]) throws(CeleryError) {
        // The first use of each named rule, which the others are compared with.
        var firstUses: [String: Use] = [:]
        for (task, rules) in tasks {
            if let problem = problem(of: rules) { throw .notRunning("task \(task): \(problem)") }
            for use in namedRules(in: rules, of: task) {
                let first = firstUses[use.rule] ?? use
                firstUses[use.rule] = first
                guard use.settings != first.settings else { continue }
                throw .notRunning(
                    """
                    the tasks \(first.task) and \(task) share the \(use.rule), but one has \(first.settings) and the \
                    other \(use.settings); make them equal, or use two names
                    """
                )
            }
        }
    }

    private static func namedRules(in rules: FlowRules, of task: String) -> [Use] {
        var uses: [Use] = []
        if let rule = rules.throttle {
            let rates = rule.rates.sorted { $0.period < $1.period }.map(\.description).joined(separator: ", ")
            let settings = "[\(rates)] with \(rule.key.count.counted("key"))"
            uses.append(Use(task: task, rule: "throttle \"\(rule.name ?? task)\"", settings: settings))
        }
        if let rule = rules.concurrency, let name = rule.name {
            let settings = "\(rule.limit) with \(rule.key.count.counted("key"))"
            uses.append(Use(task: task, rule: "concurrency limit \"\(name)\"", settings: settings))
        }
        return uses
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
            let maxCost = rule.narrowest?.count ?? .max
            if case .fixed(let cost) = rule.cost, cost < 0 || cost > maxCost {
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
