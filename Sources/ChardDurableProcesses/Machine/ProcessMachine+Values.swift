import CeleryProtocol
import OrderedCollections

/// What templates mean in a process.
extension ProcessMachine {
    func value(of template: Template) throws(TemplateError) -> CeleryValue {
        try template.value { path throws(TemplateError) in try value(of: path) }
    }

    /// - Parameters:
    ///   - job: Whose item and index are meant.
    ///   - item: Its item, where that is known.
    ///   - result: What `{{result}}` is.
    func value(
        of path: TemplatePath,
        job: Job? = nil,
        item: CeleryValue? = nil,
        result: CeleryValue = .null
    ) throws(TemplateError) -> CeleryValue {
        switch path.root {
        case "input": return try input.value(at: path.keys, of: path)
        case "process": return about(path.keys.first)
        case "item": return try (item ?? .null).value(at: path.keys, of: path)
        case "index": return job?.item.map(CeleryValue.int) ?? .null
        case "result": return try result.value(at: path.keys, of: path)
        default: break
        }
        let step = state.steps[path.root]
        switch path.keys.first {
        case "error": return step?.job.error.map(CeleryValue.string) ?? .null
        case "status": return .string((step?.job.status ?? .pending).rawValue)
        default: return try (step.map { self.result(of: $0) } ?? .null).value(at: path.keys.dropFirst(), of: path)
        }
    }

    private func about(_ key: String?) -> CeleryValue {
        switch key {
        case "id": .string(id)
        case "name": .string(definition.name)
        case "version": .string(definition.version.description)
        case "project": project.map(CeleryValue.string) ?? .null
        default: .null
        }
    }

    /// A task with its arguments filled in.
    func order(
        _ task: TaskDefinition,
        _ job: Job,
        _ call: Int,
        item: CeleryValue?,
        within: Int? = nil,
        undoing done: JobState? = nil
    ) throws(TemplateError) -> TaskOrder {
        let result = done.map { self.result(of: $0) }
        func value(_ template: Template) throws(TemplateError) -> CeleryValue {
            try template.value { path throws(TemplateError) in
                try self.value(of: path, job: job, item: item, result: result ?? .null)
            }
        }
        var args: [CeleryValue] = []
        if let template = task.args {
            guard case .array(let values) = try value(template) else { throw TemplateError("args must be a list") }
            args = values
        } else if let result, task.kwargs == nil {
            // As callbacks get it in Celery.
            args = [result]
        }
        var kwargs = CeleryMap()
        if let template = task.kwargs {
            guard case .map(let values) = try value(template) else { throw TemplateError("kwargs must be a map") }
            kwargs = values
        }
        var order = TaskOrder(
            call: call,
            job: job,
            isUndo: result != nil,
            task: task.task,
            args: args,
            kwargs: kwargs,
            queue: task.queue,
            priority: task.priority,
            within: within
        )
        order.artifacts = artifacts(of: task, done)
        return order
    }
}
