import CeleryProtocol

/// A handle to a workflow that was sent, for awaiting its result.
public struct WorkflowResult<Output: Sendable>: Sendable {
    /// The untyped results and the IDs of the workflow's tasks.
    public let canvas: CanvasResult
    /// The size of the group that ends the workflow, if there is one.
    private let groupCount: Int?

    package init(_ canvas: CanvasResult, groupCount: Int? = nil) {
        self.canvas = canvas
        self.groupCount = groupCount
    }

    /// The ID of the workflow's last task, or of the group that ends it.
    public var id: String { canvas.id }

    /// Waits for the result.
    ///
    /// - Throws: `TaskFailure` if a task failed or was revoked, `CeleryError.timedOut`, or a decoding error.
    public func value(timeout: Duration = .seconds(60)) async throws -> Output where Output: Decodable {
        try decode(try await canvas.value(timeout: timeout))
    }

    /// Waits until a workflow without a result has succeeded.
    public func value(timeout: Duration = .seconds(60)) async throws where Output == Void {
        _ = try await canvas.value(timeout: timeout)
    }

    /// Waits until a group of tasks without results has succeeded.
    public func value(timeout: Duration = .seconds(60)) async throws where Output == [Void] {
        _ = try await canvas.value(timeout: timeout)
    }

    package func decode(_ value: CeleryValue) throws -> Output where Output: Decodable {
        guard let groupCount, canvas.children == nil else {
            return try CeleryDecoder().decode(Output.self, from: value)
        }
        // The chain has left out its empty group, or replaced a group of one by its member.
        return try CeleryDecoder().decode(Output.self, from: .array(groupCount == 0 ? [] : [value]))
    }
}

extension Celery {
    /// Sends a workflow, and returns when the broker has confirmed its first messages.
    @discardableResult
    public func send<Output>(_ workflow: Workflow<Void, Output>) async throws -> WorkflowResult<Output> {
        WorkflowResult(try await send(workflow.signature))
    }

    /// Sends a workflow that ends with a group.
    @discardableResult
    public func send<Element>(_ group: WorkflowGroup<Void, Element>) async throws -> WorkflowResult<[Element]> {
        WorkflowResult(try await send(group.signature), groupCount: group.count)
    }
}
