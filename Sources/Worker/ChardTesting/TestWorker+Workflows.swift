public import CeleryWorker

extension TestWorker {
    /// Runs a workflow, and returns its result.
    ///
    /// - Throws: `TaskFailure`, as its sender sees it.
    public func run<Output: Decodable>(_ workflow: Workflow<Void, Output>) async throws -> Output {
        let result = try await celery.send(workflow)
        return try result.decode(try await value(of: result.canvas))
    }

    /// Runs a workflow that returns nothing.
    public func run(_ workflow: Workflow<Void, Void>) async throws {
        _ = try await run(workflow.signature)
    }

    /// Runs a workflow that ends with a group, and returns the results of its members.
    public func run<Element: Decodable>(_ group: WorkflowGroup<Void, Element>) async throws -> [Element] {
        let result = try await celery.send(group)
        return try result.decode(try await value(of: result.canvas))
    }

    /// Runs a workflow that ends with a group of tasks that return nothing.
    public func run(_ group: WorkflowGroup<Void, Void>) async throws {
        _ = try await run(group.signature)
    }
}
