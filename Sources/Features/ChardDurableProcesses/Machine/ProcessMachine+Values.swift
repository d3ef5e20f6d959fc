import CeleryProtocol
import OrderedCollections

/// Evaluates templates in a process.
extension ProcessMachine {
    static let idempotencyKey = "idempotency_key"

    /// Where a template is evaluated.
    struct Scope {
        /// nil: in the output.
        let job: Job?
        let item: CeleryValue?
        /// What `{{result}}` is; nil: there is none.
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

    private func value(of path: TemplatePath, in scope: Scope) throws(TemplateError) -> CeleryValue {
        if let pinned = scope.pins?[path.description] { return pinned }
        if let error = scope.pins?["missing \(path)"]?.stringValue { throw TemplateError(undefined: error) }
        switch path.root {
        case "input": return try input.value(at: path.keys, of: path)
        case "process" where path.keys == [Self.idempotencyKey]:
            guard let job = scope.job else { return .null }
            // The first attempt is about to begin.
            return .string("\(id):\(job.step):\(state[job].firstCall == 0 ? nextCall : state[job].firstCall)")
        case "process": return about(path.keys.first)
        case "item": return try (scope.item ?? .null).value(at: path.keys, of: path)
        case "index": return scope.job?.item.map(CeleryValue.int) ?? .null
        case "result": return try (scope.result ?? .null).value(at: path.keys, of: path)
        case "loop" where definition["loop"] == nil:
            let last = scope.job.flatMap { definition.graph.loop(around: $0.step) }.flatMap { state.steps[$0] }
            if path.keys.first == "round" { return .int(last?.job.round ?? 1) }
            return try (last?.previous.map(value) ?? .null).value(at: path.keys.dropFirst(), of: path)
        default: break
        }
        let step = state.steps[path.root]
        switch path.keys.first {
        case "error": return step?.job.error.map(CeleryValue.string) ?? .null
        case "error_type":
            // Without its module, so that `== 'ValueError'` holds where `catch: {ValueError: …}` would match.
            return step?.job.errorType?.name.split(separator: ".").last.map { .string(String($0)) } ?? .null
        case "status": return .string((step?.job.status ?? .pending).rawValue)
        default:
            // In a compensation, the step's name means the attempt that is compensated.
            let own = scope.job?.step == path.root && scope.job?.item == nil ? scope.result : nil
            return try (own ?? step.map { result(of: $0) } ?? .null).value(at: path.keys.dropFirst(), of: path)
        }
    }

    private func about(_ key: String?) -> CeleryValue {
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
    func order(_ task: TaskDefinition, _ call: Int, within: Int?, in scope: Scope) throws(TemplateError) -> StepTask {
        var args: [CeleryValue] = []
        if let template = task.args {
            guard case .array(let values) = try value(of: template, in: scope) else {
                throw TemplateError("args must be a list")
            }
            args = values
        } else if let result = scope.result, task.kwargs == nil {
            // As callbacks get it in Celery.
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

    /// The task that compensates a job; nil if its step has none.
    func undoOrder(of job: Job, _ call: Int) throws(TemplateError) -> StepTask? {
        guard let step = definition[job.step], var undo = step.undo else { return nil }
        if case .task(let task) = step.work {
            (undo.queue, undo.priority) = (undo.queue ?? task.queue, undo.priority ?? task.priority)
        }
        let scope = Scope(job, item: item(of: job), result: result(of: state[job]), pins: state[job].pins)
        return try order(undo, call, within: nil, in: scope)
    }

    /// The current values of everything that a job's compensation refers to, except its own result.
    func undoValues(of job: Job) -> CeleryMap {
        let scope = Scope(job, item: item(of: job))
        var values = CeleryMap()
        for path in definition[job.step]?.undo?.paths ?? []
        where path.root != "result" && path.root != job.step && path.keys != [Self.idempotencyKey] {
            do { values[path.description] = try value(of: path, in: scope) } catch {
                if error.isUndefined { values["missing \(path)"] = .string(error.description) }
            }
        }
        return values
    }
}
