/// Rejects at startup a key that no call of its task can have.
package enum FlowKeyCheck {
    /// A rule under a pattern may match tasks without the argument; those are reported when they arrive.
    package static func check(_ registry: TaskRegistry, _ catalogue: QueueCatalogue) throws(CeleryError) {
        let tasks = registry.all.sorted { $0.name < $1.name }
        try SharedRuleCheck.check(
            tasks.map { ($0.name, FlowRules($0.options, catalogue.settings(forTask: $0.name)?.flow)) }
        )
        for task in tasks where task.hasOnlyNamedParameters {
            let settings = catalogue.settings(forTask: task.name).flatMap { $0.pattern.isExact ? $0.flow : nil }
            let rules = FlowRules(task.options, settings)
            let keys = [
                ("concurrency", rules.concurrency?.key), ("unique", rules.unique?.key),
                ("debounce", rules.debounce?.key), ("throttle", rules.throttle?.key), ("fair", rules.fair?.key),
                ("cost", rules.throttle?.cost.argument.map { [$0] }),
            ]
            for (rule, names) in keys {
                guard let name = names?.first(where: { !isParameter($0, of: task.parameterNames) }) else { continue }
                let hint = Suggestion.nearest(to: name, among: task.parameterNames).map { "did you mean \"\($0)\"?" }
                throw .notRunning(
                    "the \(rule) key \"\(name)\" of task \(task.name) is not one of its parameters "
                        + "(\(task.parameterNames.joined(separator: ", "))); \(hint ?? "use one of these, or its position")"
                )
            }
        }
    }

    /// A queue's rule is for tasks of all kinds, and this worker may have only some. So this is no error.
    static func warning(ofFairnessIn lane: Lane) -> String? {
        let parameters = Set(lane.tasks.values.flatMap(\.task.parameterNames)).sorted()
        guard let name = lane.queue.fair?.key.first(where: { !isParameter($0, of: parameters) }) else { return nil }
        let hint = Suggestion.nearest(to: name, among: parameters).map { "; did you mean \"\($0)\"?" } ?? ""
        return
            "the fair key \"\(name)\" of queue \(lane.queue.title) is no parameter of any task, so all tasks without it "
            + "count as one customer\(hint)"
    }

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
