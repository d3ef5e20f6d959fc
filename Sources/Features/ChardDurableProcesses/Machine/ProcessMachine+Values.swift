import CeleryProtocol
import OrderedCollections

/// Evaluates templates in a process.
extension ProcessMachine {
    /// The key of `{{process.idempotency_key}}`.
    static let idempotencyKey = "idempotency_key"

    /// Where a template is evaluated.
    struct Scope {
        /// The job whose template it is, or nil for the output.
        let job: Job?
        /// The value of `{{item}}`.
        let item: CeleryValue?
        /// The value of `{{result}}`, or nil where it is not available.
        let result: CeleryValue?
        /// Values that override the current ones.
        let pins: CeleryMap?

        init(_ job: Job?, item: CeleryValue? = nil, result: CeleryValue? = nil, pins: CeleryMap? = nil) {
            self.job = job
            self.item = item
            self.result = result
            self.pins = pins
        }
    }

    func value(of template: Template, in scope: Scope) throws(TemplateError) -> CeleryValue {
        try template.value { path throws(TemplateError) in try value(of: path, in: scope) }
    }

    func isTrue(_ condition: Condition, in scope: Scope) throws(TemplateError) -> Bool {
        try condition.isTrue { path throws(TemplateError) in try value(of: path, in: scope) }
    }

    /// Resolves a reference.
    private func value(of path: TemplatePath, in scope: Scope) throws(TemplateError) -> CeleryValue {
        if let pinned = scope.pins?[path.description] { return pinned }
        if let error = scope.pins?["missing \(path)"]?.stringValue { throw TemplateError(undefined: error) }

        switch path.root {
        case "input":
            return try input.value(at: path.keys, of: path)
        case "process" where path.keys == [Self.idempotencyKey]:
            guard let job = scope.job else { return .null }
            // `firstCall` is 0 if the first attempt is about to begin.
            let firstCall = state[job].firstCall == 0 ? nextCall : state[job].firstCall
            return .string("\(id):\(job.step):\(firstCall)")
        case "process":
            return processValue(path.keys.first)
        case "item":
            return try (scope.item ?? .null).value(at: path.keys, of: path)
        case "index":
            return scope.job?.item.map(CeleryValue.int) ?? .null
        case "result":
            return try (scope.result ?? .null).value(at: path.keys, of: path)
        case "loop" where definition["loop"] == nil:
            // In language 1, `loop` can be the name of a step.
            return try loopValue(of: path, in: scope)
        default:
            return try stepValue(of: path, in: scope)
        }
    }

    /// Resolves `{{loop.round}}` or `{{loop.previous}}`.
    private func loopValue(of path: TemplatePath, in scope: Scope) throws(TemplateError) -> CeleryValue {
        let lastStep = scope.job.flatMap { definition.graph.loop(around: $0.step) }
        let last = lastStep.flatMap { state.steps[$0] }
        if path.keys.first == "round" { return .int(last?.job.round ?? 1) }
        return try (last?.previous.map(value) ?? .null).value(at: path.keys.dropFirst(), of: path)
    }

    /// Resolves a reference to the error, the status or the result of a step.
    private func stepValue(of path: TemplatePath, in scope: Scope) throws(TemplateError) -> CeleryValue {
        let step = state.steps[path.root]
        switch path.keys.first {
        case "error": return step?.job.error.map(CeleryValue.string) ?? .null
        case "error_type":
            // The module is dropped, so that `== 'ValueError'` holds where `catch: {ValueError: …}` would match.
            return step?.job.errorType?.name.split(separator: ".").last.map { .string(String($0)) } ?? .null
        case "status": return .string((step?.job.status ?? .pending).rawValue)
        default:
            // In a compensation, the step's name means the attempt that is compensated.
            let isOwnStep = scope.job?.step == path.root && scope.job?.item == nil
            let ownResult = isOwnStep ? scope.result : nil
            let stepResult = ownResult ?? step.map { result(of: $0) } ?? .null
            return try stepResult.value(at: path.keys.dropFirst(), of: path)
        }
    }

    /// Resolves a key of `{{process}}`.
    private func processValue(_ key: String?) -> CeleryValue {
        switch key {
        case "id": .string(id)
        case "name": .string(definition.name)
        case "version": .string(definition.version.description)
        case "project": project.map(CeleryValue.string) ?? .null
        case "status": .string((state.ending ?? state.status).rawValue)
        case "error": state.cause.map(CeleryValue.string) ?? .null
        default: .null
        }
    }

    /// A task with its arguments filled in.
    func stepTask(_ task: TaskDefinition, call: Int, within: Int?, in scope: Scope) throws(TemplateError) -> StepTask {
        var args: [CeleryValue] = []
        if let template = task.args {
            guard case .array(let values) = try value(of: template, in: scope) else {
                throw TemplateError("args must be a list")
            }
            args = values
        } else if let result = scope.result, task.kwargs == nil {
            // A compensation without arguments gets its step's result, as a callback does in Celery.
            args = [result]
        }

        var kwargs = CeleryMap()
        if let template = task.kwargs {
            guard case .map(let values) = try value(of: template, in: scope) else {
                throw TemplateError("kwargs must be a map")
            }
            kwargs = values
        }

        let job = scope.job ?? Job("")
        return StepTask(
            call: call,
            job: job,
            isUndo: scope.result != nil,
            task: task.task,
            args: args,
            kwargs: kwargs,
            queue: task.queue,
            priority: task.priority,
            within: within,
            artifacts: artifacts(of: task, scope.result == nil ? nil : state[job])
        )
    }

    /// The task that compensates a job, or nil if its step has no `undo`.
    func undoTask(of job: Job, call: Int) throws(TemplateError) -> StepTask? {
        guard let step = definition[job.step], var undo = step.undo else { return nil }
        if case .task(let task) = step.work {
            undo.queue = undo.queue ?? task.queue
            undo.priority = undo.priority ?? task.priority
        }
        let scope = Scope(job, item: item(of: job), result: result(of: state[job]), pins: state[job].pins)
        return try stepTask(undo, call: call, within: nil, in: scope)
    }

    /// The current values of everything that a job's compensation refers to, except its own result.
    func undoValues(of job: Job) -> CeleryMap {
        let scope = Scope(job, item: item(of: job))
        var values = CeleryMap()
        for path in definition[job.step]?.undo?.paths ?? []
        where path.root != "result" && path.root != job.step && path.keys != [Self.idempotencyKey] {
            do {
                values[path.description] = try value(of: path, in: scope)
            } catch {
                if error.isUndefined { values["missing \(path)"] = .string(error.description) }
            }
        }
        return values
    }
}
