import CeleryProtocol
import OrderedCollections

/// Builds the tasks of steps and compensations from their templates.
extension ProcessMachine {
    /// A task with its arguments filled in.
    func stepTask(_ task: TaskDefinition, call: Int, within: Int?, in scope: Scope) throws(TemplateError) -> StepTask {
        let args = try arguments(of: task, in: scope)
        let kwargs = try keywordArguments(of: task, in: scope)
        let job = scope.job ?? Job("")
        // Of all tasks, only a compensation can refer to a result.
        let isUndo = scope.result != nil
        return StepTask(
            call: call,
            job: job,
            isUndo: isUndo,
            task: task.task,
            args: args,
            kwargs: kwargs,
            queue: task.queue,
            priority: task.priority,
            within: within,
            artifacts: artifacts(of: task, compensating: isUndo ? state[job] : nil)
        )
    }

    private func arguments(of task: TaskDefinition, in scope: Scope) throws(TemplateError) -> [CeleryValue] {
        guard let template = task.args else {
            // A compensation without arguments gets its step's result, as a callback does in Celery.
            if let result = scope.result, task.kwargs == nil { return [result] }
            return []
        }
        guard case .array(let values) = try value(of: template, in: scope) else {
            throw TemplateError("args must be a list")
        }
        return values
    }

    private func keywordArguments(of task: TaskDefinition, in scope: Scope) throws(TemplateError) -> CeleryMap {
        guard let template = task.kwargs else { return CeleryMap() }
        guard case .map(let values) = try value(of: template, in: scope) else {
            throw TemplateError("kwargs must be a map")
        }
        return values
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

    /// The task that would compensate a job, or nil if there is none or its arguments cannot be computed. It has no
    /// call, so it must not be sent.
    func previewUndoTask(of job: Job) -> StepTask? { try? undoTask(of: job, call: 0) }

    /// The current values of everything that a job's compensation refers to, except its own result.
    func undoValues(of job: Job) -> CeleryMap {
        let scope = Scope(job, item: item(of: job))
        let paths = definition[job.step]?.undo?.paths ?? []
        var values = CeleryMap()
        for path in paths {
            let isOwnResult = path.root == "result" || path.root == job.step
            guard !isOwnResult, path.keys != [Self.idempotencyKey] else { continue }
            do {
                values[path.description] = try value(of: path, in: scope)
            } catch {
                if error.isUndefined { values[Self.errorKey(for: path)] = .string(error.description) }
            }
        }
        return values
    }
}
