/// A step of a workflow that runs itself. Its `run` determines its input and its output.
///
///     struct Resize: RunnableStep {
///         static let name = "images.resize"
///         var width: Int
///         func run(_ image: String, _ context: TaskContext) async throws -> String { … }
///     }
public protocol RunnableStep: WorkflowStep {
    associatedtype Input
    associatedtype Output

    /// Does the work, as ``RunnableTask/run(_:)`` does.
    func run(_ input: Input, _ context: TaskContext) async throws -> Output
}

extension Celery {
    /// Registers a step that runs itself.
    public func register<Step: RunnableStep>(_ type: Step.Type) where Step.Output: Encodable {
        register(type) { step, input, context in try await step.run(input, context) }
    }

    /// Registers a step that runs itself and returns nothing.
    public func register<Step: RunnableStep>(_ type: Step.Type) where Step.Output == Void {
        register(type) { step, input, context in try await step.run(input, context) }
    }

    /// Registers a body for a step, so that the worker can supply what the step depends on.
    public func register<Step: WorkflowStep>(
        _ type: Step.Type,
        run: @escaping @Sendable (Step, Step.Input, TaskContext) async throws -> Step.Output
    ) where Step.Output: Encodable {
        registry.register(RegisteredTask(StepWithInput<Step>.self) { try await run($0.step, $0.input, $1) })
    }

    /// Registers a body for a step that returns nothing.
    public func register<Step: WorkflowStep>(
        _ type: Step.Type,
        run: @escaping @Sendable (Step, Step.Input, TaskContext) async throws -> Void
    ) where Step.Output == Void {
        registry.register(RegisteredTask(StepWithInput<Step>.self) { try await run($0.step, $0.input, $1) })
    }
}
