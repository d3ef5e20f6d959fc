import CeleryProtocol
import Logging
import Synchronization

/// Computes the keys under which a task is limited, deduplicated or debounced.
final class FlowKeys: WorkerComponent {
    /// A kind of rule that has a key. The raw value is its name in the settings.
    private enum RuleKind: String {
        case concurrency, throttle, fair, unique, debounce

        /// What happens to the tasks that lack an argument of the rule's key.
        var effectOfMissingArgument: String {
            switch self {
            case .concurrency: "such tasks share one limit"
            case .throttle: "such tasks share one budget"
            case .fair: "such tasks count as one customer"
            case .unique: "such tasks are not deduplicated"
            case .debounce: "such tasks are not debounced"
            }
        }
    }

    private struct Warning: Hashable {
        var task: String
        var rule: RuleKind
    }

    let context: WorkerContext
    private let python: (any PythonHost)?
    /// The missing arguments that have been logged.
    private let warned = Mutex<Set<Warning>>([])

    init(_ context: WorkerContext, python: (any PythonHost)?) {
        self.context = context
        self.python = python
    }

    /// The key of the claim that a message's producer has taken, if it has taken one.
    static func producersClaim(of message: TaskMessage) -> String? { message.header(Claim.header)?.stringValue }

    /// The arguments and headers that keys are made of. They are parsed once for each run.
    func arguments(of run: TaskRun) async throws -> FlowArguments {
        if let known = run.holds?.current.arguments { return known }
        var arguments: FlowArguments
        if let task = run.known.task.python, let python {
            arguments = try await python.flowArguments(run.delivery, run.message, task)
        } else {
            arguments = FlowArguments(run.message, parameters: run.known.task.parameterNames)
        }
        arguments.readHeaders(configuration.catalogue, run.message.header)
        run.holds?.update { $0.arguments = arguments }
        return arguments
    }

    /// The line of a task that has only a concurrency limit. Tasks without the key's arguments share one line.
    func line(of run: TaskRun, _ rule: ConcurrencyLimit) async throws -> FlowLine {
        guard !rule.key.isEmpty else { return .limit(task: run.message.task, key: "") }
        let arguments = try await arguments(of: run)
        warnIfMissing(rule.key, from: arguments, of: run, rule: .concurrency)
        return .limit(task: run.message.task, key: arguments.key(rule.key))
    }

    /// The line of a task with a throttle, fairness or a named limit.
    ///
    /// - Parameter hasRateLimit: Whether the task has a rate limit now.
    func keyedLine(of run: TaskRun, _ rules: FlowRules, hasRateLimit: Bool) async throws -> KeyedLine {
        let task = run.message.task
        let arguments = try await arguments(of: run)
        var line = KeyedLine()

        if let rule = rules.concurrency {
            warnIfMissing(rule.key, from: arguments, of: run, rule: .concurrency)
            let key = rule.name == nil ? arguments.key(rule.key) : arguments.sharedKey(rule.key)
            line.limit = KeyedLine.Scope(name: rule.name ?? "", key: key)
        }
        if let rule = rules.throttle {
            warnIfMissing(rule.key, from: arguments, of: run, rule: .throttle)
            line.throttle = KeyedLine.Scope(name: rule.name ?? task, key: arguments.sharedKey(rule.key))
        }
        if let rule = rules.fair, try await isActive(rule, for: run) {
            // A queue's rule is for tasks of all kinds, so a missing argument is not worth a warning.
            let names = rule == run.delivery.lane.queue.fair ? [] : rule.key
            warnIfMissing(names, from: arguments, of: run, rule: .fair)
            line.fair = arguments.sharedKey(rule.key)
        }

        line.task = hasRateLimit || line.limit != nil || line.throttle != nil ? task : nil
        line.isDue = run.message.eta != nil
        line.rank = PriorityScale(run.delivery.lane.queue, configuration.broker)
            .rank(run.delivery.batch, run.delivery.index)
        return line
    }

    /// Whether a fairness rule applies to a run. A queue's rule does nothing until a task has had its key, so that an
    /// app without tenants is not affected.
    func isActive(_ rule: Fairness, for run: TaskRun) async throws -> Bool {
        let lane = run.delivery.lane
        guard !lane.isFair.load(ordering: .relaxed), rule == lane.queue.fair else { return true }
        let arguments = try await arguments(of: run)
        return rule.key.contains { arguments[$0] != nil }
    }

    /// The key of a unique task's claim, or nil if the task is not deduplicated.
    func claim(of run: TaskRun) async throws -> String? {
        guard let rule = run.holds?.rules.unique else { return nil }
        let arguments = try await arguments(of: run)
        guard try await isAlone(run, arguments: arguments) else { return nil }
        warnIfMissing(rule.key, from: arguments, of: run, rule: .unique)
        return rule.claimKey(run.message.task, arguments).map(storedKey)
    }

    /// The key under which an earlier release may have stored the claim. Nil if the task has no typed values.
    func formerClaim(of run: TaskRun) async throws -> String? {
        try await run.holds?.rules.unique?.formerClaimKey(run.message.task, arguments(of: run)).map(storedKey)
    }

    /// The key of a debounced task's burst, or nil if the task is not debounced.
    func burst(of run: TaskRun) async throws -> String? {
        guard let rule = run.holds?.rules.debounce else { return nil }
        let arguments = try await arguments(of: run)
        guard try await isAlone(run, arguments: arguments) else { return nil }
        warnIfMissing(rule.key, from: arguments, of: run, rule: .debounce)
        return rule.burstKey(run.message.task, arguments).map(storedKey)
    }

    /// The form of a key in the store, which hides the arguments if encryption is on.
    private func storedKey(_ key: String) -> String { configuration.encryption.keys?.hiding(claim: key) ?? key }

    /// Whether a task is independent of any workflow. A step of a workflow is never dropped.
    private func isAlone(_ run: TaskRun, arguments: FlowArguments) async throws -> Bool {
        guard arguments.isAlone else { return false }
        if let known = run.holds?.current.isAlone { return known }
        let isAlone = try await !isWorkflowStep(run.message)
        run.holds?.update { $0.isAlone = isAlone }
        return isAlone
    }

    /// Whether a message is the last task of a chain or the body of a chord, which carry no later steps that would show
    /// it.
    ///
    /// Celery does not mark a chord's body. Its parent is a group member that did not send it as a child.
    private func isWorkflowStep(_ message: TaskMessage) async throws -> Bool {
        if message.header(FlowArguments.stepHeader) != nil { return true }
        guard let parent = message.parentID, let results = celery.resultStore else { return false }

        let meta: ResultMeta?
        do {
            meta = try await results.meta(of: parent)
        } catch  where !ErrorKind.isOfServer(error) {
            // The app stores its results in a format that only Python reads.
            return false
        }
        guard let meta, meta.status == .success, meta.groupID != nil else { return false }

        func contains(_ tuple: ResultTuple) -> Bool {
            tuple.id == message.id || (tuple.children ?? []).contains(where: contains)
        }
        let children = (meta.children ?? []).compactMap(ResultTuple.init(celeryValue:))
        return !children.contains(where: contains)
    }

    /// Logs a key's argument that a task lacks, once for each task and rule.
    private func warnIfMissing(_ names: [String], from arguments: FlowArguments, of run: TaskRun, rule: RuleKind) {
        guard let name = names.first(where: { arguments[$0] == nil }) else { return }
        let warning = Warning(task: run.message.task, rule: rule)
        guard warned.withLock({ $0.insert(warning).inserted }) else { return }
        logger.warning(
            """
            Task \(run.message.label) has no argument "\(name)", which is its \(rule.rawValue) key; \
            \(rule.effectOfMissingArgument). Pass the argument by name, or use its position as the key.
            """
        )
    }
}
