/// Rejects at startup a flow control key that no call of its task can have.
package enum FlowKeyCheck {
    /// Checks the rules of all tasks. A rule under a pattern is not checked, because it may match tasks without the
    /// argument. Those are reported when they arrive.
    package static func check(_ registry: TaskRegistry, _ catalogue: QueueCatalogue) throws(CeleryError) {
        let tasks = registry.all.sorted { $0.name < $1.name }
        try SharedRuleCheck.check(
            tasks.map { ($0.name, FlowRules($0.options, catalogue.settings(forTask: $0.name)?.flow)) }
        )

        for task in tasks where task.hasOnlyNamedParameters {
            let settings = catalogue.settings(forTask: task.name).flatMap { $0.pattern.isExact ? $0.flow : nil }
            let rules = FlowRules(task.options, settings)
            for (rule, names) in keys(of: rules) {
                guard let name = names?.first(where: { !isParameter($0, of: task.parameterNames) }) else { continue }
                let hint = Suggestion.nearest(to: name, among: task.parameterNames).map { "did you mean \"\($0)\"?" }
                throw .notRunning(
                    "the \(rule) key \"\(name)\" of task \(task.name) is not one of its parameters "
                        + "(\(task.parameterNames.joined(separator: ", "))); \(hint ?? "use one of these, or its position")"
                )
            }
        }
    }

    /// The arguments that each rule reads, by the rule's name in messages.
    private static func keys(of rules: FlowRules) -> KeyValuePairs<String, [String]?> {
        [
            "concurrency": rules.concurrency?.key,
            "unique": rules.unique?.key,
            "debounce": rules.debounce?.key,
            "throttle": rules.throttle?.key,
            "fair": rules.fair?.key,
            "cost": rules.throttle?.cost.argument.map { [$0] },
        ]
    }

    /// A warning if a queue's fairness key is no parameter of any task. It is not an error, because the rule is for
    /// tasks of all kinds, and this worker may have only some of them.
    static func warning(ofFairnessIn lane: Lane) -> String? {
        let parameters = Set(lane.tasks.values.flatMap(\.task.parameterNames)).sorted()
        guard let name = lane.queue.fair?.key.first(where: { !isParameter($0, of: parameters) }) else { return nil }
        let hint = Suggestion.nearest(to: name, among: parameters).map { "; did you mean \"\($0)\"?" } ?? ""
        return
            "the fair key \"\(name)\" of queue \(lane.queue.title) is no parameter of any task, so all tasks without it "
            + "count as one customer\(hint)"
    }

    /// Whether a key is a parameter's name or position, a path into a parameter, or one of the owner's headers.
    private static func isParameter(_ key: String, of parameters: [String]) -> Bool {
        let first = String(key.prefix { $0 != "." })
        return parameters.contains(key) || parameters.contains(first) || KeyScope.ownerHeaders.contains(key)
            || Int(first).map(parameters.indices.contains) == true
    }
}

extension RegisteredTask {
    fileprivate var hasOnlyNamedParameters: Bool {
        !parameterNames.isEmpty && (python.map { !$0.acceptsOtherArguments } ?? true)
    }
}
