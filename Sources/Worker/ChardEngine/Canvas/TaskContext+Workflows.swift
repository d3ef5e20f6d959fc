public import ChardClient

extension TaskContext {
    /// Sends a workflow as a child of this task.
    @discardableResult
    public func send<Output>(_ workflow: ChardClient.Workflow<Void, Output>) async throws -> WorkflowResult<Output> {
        WorkflowResult(try await send(workflow.signature))
    }

    /// Sends a workflow that ends with a group as a child of this task.
    @discardableResult
    public func send<Element>(_ group: WorkflowGroup<Void, Element>) async throws -> WorkflowResult<[Element]> {
        WorkflowResult(try await send(group.signature), groupCount: group.count)
    }

    /// Replaces this task by a workflow, whose result becomes this task's. Throw what it returns.
    ///
    /// The compiler does not check that both have the same output.
    public func replace<Output>(with workflow: ChardClient.Workflow<Void, Output>) throws -> TaskReplaced {
        replace(with: try workflow.signature)
    }
}
