public import CeleryProtocol

/// A workflow that ends with tasks that run in parallel. Its result is the array of their results, in order.
///
///     let work = WorkflowGroup(texts.map { Count(text: $0) }).then(Sum())
public struct WorkflowGroup<Input, Element: Sendable>: Sendable {
    /// The part of the workflow that precedes the group, if any.
    private let before: WorkflowPlan?
    private let members: [WorkflowPlan]

    init(after before: WorkflowPlan?, members: [WorkflowPlan]) {
        self.before = before
        self.members = members
    }

    /// Starts with tasks that run in parallel.
    public init<Task: CeleryTask>(_ tasks: [Task]) where Input == Void, Element == Task.Output {
        self.init(tasks.map { Workflow($0) })
    }

    /// Starts with workflows that run in parallel.
    public init(_ members: [Workflow<Input, Element>]) {
        self.init(after: nil, members: members.map(\.plan))
    }

    /// The untyped form, for a callback or another canvas.
    ///
    /// - Throws: The error of a task that could not be encoded.
    public var signature: Signature { get throws { try ending(with: .group(members)).signature } }

    package var count: Int { members.count }

    /// Adds a step that takes the array of results. Celery calls this a chord.
    public func then<Step: WorkflowStep>(_ step: Step) -> Workflow<Input, Step.Output> where Step.Input == [Element] {
        then(Workflow<[Element], Step.Output>(step))
    }

    /// Adds a task that runs when the whole group has succeeded, and ignores its results.
    public func then<Task: CeleryTask>(_ task: Task) -> Workflow<Input, Task.Output> {
        then(Workflow<Void, Task.Output>(task))
    }

    /// Adds a workflow that takes the array of results.
    public func then<Next>(_ next: Workflow<[Element], Next>) -> Workflow<Input, Next> {
        Workflow(plan: ending(with: .chord(members, body: next.plan)))
    }

    /// Adds a workflow that starts when the whole group has succeeded, and ignores its results.
    public func then<Next>(_ next: Workflow<Void, Next>) -> Workflow<Input, Next> {
        Workflow(plan: ending(with: .chord(members, body: next.plan)))
    }

    /// Runs a task for each of the tasks so far that fails.
    public func onError(_ task: some CeleryTask) -> WorkflowGroup {
        WorkflowGroup(after: before?.onError { try task.si }, members: members.map { $0.onError { try task.si } })
    }

    private func ending(with last: WorkflowPlan) -> WorkflowPlan { before?.followed(by: last) ?? last }
}
