import CeleryProtocol
import ChardPython
import OrderedCollections

/// Describes tasks for the reply to `registered(describe=True)`, which the monitor's `TaskDescription` reads.
extension WorkerCore {
    func description(of task: RegisteredTask) -> CeleryValue {
        let (queue, rules) = rules(of: task)
        let defaults = task.python?.defaults ?? [:]
        let description: CeleryMap = [
            "parameters": .strings(task.parameterNames),
            "variadic": .bool(task.python?.isVariadic ?? task.parameterNames.isEmpty),
            "other_arguments": .bool(task.python?.acceptsOtherArguments ?? task.parameterNames.isEmpty),
            "optional": .strings(Array(defaults.keys)),
            // String defaults are left out, because they may come from the environment and be secrets.
            "defaults": .map(defaults.filter { $0.value.stringValue == nil }),
            "queue": .string(task.options.queue ?? queue.name),
            "options": .map(options(of: task, rules)),
            "flow": .map(rules.flow?.longForm ?? [:]),
        ]
        let signature = task.python == nil ? nil : python?.pool.app.loader.signatures[task.name]
        return .map(description.merging(signature ?? [:]) { $1 })
    }

    /// The options that are set for a task, under Celery's names.
    private func options(of task: RegisteredTask, _ rules: TaskRules) -> CeleryMap {
        var options: CeleryMap = [
            "time_limit": rules.hardTimeLimit.map { .seconds($0) } ?? .null,
            "soft_time_limit": rules.softTimeLimit.map { .seconds($0) } ?? .null,
            "rate_limit": control.actions.rateLimit(self, task.name).map { .string($0.description) } ?? .null,
            "acks_late": .bool(rules.delivery == .atLeastOnce),
            "reject_on_worker_lost": rules.rejectOnWorkerLost.map { .bool($0) } ?? .null,
            "ignore_result": .bool(rules.ignoreResult),
            "leased": .bool(rules.isLeased),
        ]
        if let python = task.python {
            options["async"] = .bool(python.asyncConcurrency != nil)
        } else {
            // This is only for Swift tasks, because a Python task counts its own retries.
            options["max_retries"] = rules.retry.maxRetries.map { .int($0) } ?? .null
        }
        return options.filter { !$0.value.isNull }
    }
}

extension FlowRules {
    /// The rules as they are written in queues.yaml, without shorthands.
    fileprivate var longForm: CeleryMap {
        var map: CeleryMap = [:]
        if let concurrency {
            var form: CeleryMap = ["limit": .int(concurrency.limit), "key": .strings(concurrency.key)]
            form["name"] = concurrency.name.map { .string($0) }
            map["concurrency"] = .map(form)
        }
        if let throttle {
            var form: CeleryMap = ["rate": .strings(throttle.rates.map(\.description)), "key": .strings(throttle.key)]
            form["name"] = throttle.name.map { .string($0) }
            if case .fixed(let cost) = throttle.cost { form["cost"] = .int(cost) }
            if let name = throttle.cost.argument { form["cost"] = .string(name) }
            map["throttle"] = .map(form)
        }
        // The weights are left out, because they name customers.
        if let fair { map["fair"] = ["key": .strings(fair.key)] }
        if let unique {
            map["unique"] = [
                "key": .strings(unique.key),
                "while": .string(unique.stage.rawValue),
                "for": .seconds(unique.time),
            ]
        }
        if let debounce {
            var form: CeleryMap = ["wait": .seconds(debounce.wait), "key": .strings(debounce.key)]
            if let atMost = debounce.atMost { form["at_most"] = .seconds(atMost) }
            map["debounce"] = .map(form)
        }
        return map
    }
}

extension CeleryValue {
    fileprivate static func strings(_ strings: [String]) -> CeleryValue { .array(strings.map { .string($0) }) }
    fileprivate static func seconds(_ duration: Duration) -> CeleryValue { .double(duration / .seconds(1)) }
}
