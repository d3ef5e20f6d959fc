public import CeleryProtocol

/// Tasks that run one after the other. The compiler checks that each step can take the result before it.
///
///     let work = Workflow(Fetch(url: url))
///         .then(all: [Resize(width: 320), Resize(width: 1024)])
///         .then(Publish(album: "summer"))
///     let link = try await celery.send(work).value()
///
/// It is sent as one of Celery's chains or chords. A workflow that starts with a task has the input `Void`, and can be
/// sent. A workflow that starts with a ``WorkflowStep`` can only continue another workflow.
public struct Workflow<Input, Output: Sendable>: Sendable {
    let plan: WorkflowPlan

    init(plan: WorkflowPlan) { self.plan = plan }

    /// Starts with a task that has all its arguments.
    public init<Task: CeleryTask>(_ task: Task) where Input == Void, Output == Task.Output {
        plan = WorkflowPlan { try task.si }
    }

    /// Starts with a step, which takes the result of an earlier workflow.
    public init<Step: WorkflowStep>(_ step: Step) where Input == Step.Input, Output == Step.Output {
        plan = WorkflowPlan { StepWithInput<Step>.signature([], try StepWithInput<Step>.keywords(ofStep: step)) }
    }

    /// The untyped form, for a callback or another canvas.
    ///
    /// - Throws: The error of a task that could not be encoded.
    public var signature: Signature { get throws { try plan.signature } }

    // MARK: Chains

    /// Adds a step that takes the result so far.
    public func then<Step: WorkflowStep>(_ step: Step) -> Workflow<Input, Step.Output> where Step.Input == Output {
        then(Workflow<Output, Step.Output>(step))
    }

    /// Adds a task that has all its arguments, and so ignores the result so far.
    public func then<Task: CeleryTask>(_ task: Task) -> Workflow<Input, Task.Output> {
        then(Workflow<Void, Task.Output>(task))
    }

    /// Adds a workflow that takes the result so far.
    public func then<Next>(_ next: Workflow<Output, Next>) -> Workflow<Input, Next> {
        Workflow<Input, Next>(plan: plan.followed(by: next.plan))
    }

    /// Adds a workflow that starts with a task, and so ignores the result so far.
    @_disfavoredOverload
    public func then<Next>(_ next: Workflow<Void, Next>) -> Workflow<Input, Next> {
        Workflow<Input, Next>(plan: plan.followed(by: next.plan))
    }

    // MARK: Groups

    /// Adds steps that run in parallel. Each takes the result so far.
    public func then<Step: WorkflowStep>(all steps: [Step]) -> WorkflowGroup<Input, Step.Output>
    where Step.Input == Output {
        then(all: steps.map { Workflow<Output, Step.Output>($0) })
    }

    /// Adds tasks that run in parallel, and ignore the result so far.
    public func then<Task: CeleryTask>(all tasks: [Task]) -> WorkflowGroup<Input, Task.Output> {
        then(all: tasks.map { Workflow<Void, Task.Output>($0) })
    }

    /// Adds workflows that run in parallel. Each takes the result so far.
    public func then<Next>(all members: [Workflow<Output, Next>]) -> WorkflowGroup<Input, Next> {
        WorkflowGroup(after: plan, members: members.map(\.plan))
    }

    /// Adds workflows that run in parallel, and ignore the result so far.
    @_disfavoredOverload
    public func then<Next>(all members: [Workflow<Void, Next>]) -> WorkflowGroup<Input, Next> {
        WorkflowGroup(after: plan, members: members.map(\.plan))
    }

    // MARK: Options

    /// Sets options of the workflow's last task. The options are those of `Signature.set`.
    public func set(
        queue: String? = nil,
        countdown: Duration? = nil,
        expires: Duration? = nil,
        priority: UInt8? = nil
    ) -> Workflow {
        func set(_ link: Signature) -> Signature {
            link.changingLastTask { $0.set(queue: queue, countdown: countdown, expires: expires, priority: priority) }
        }
        return Workflow(plan: plan.changingLast(set))
    }

    /// Runs a task if one of the tasks so far fails. That task receives only its own arguments.
    public func onError(_ task: some CeleryTask) -> Workflow {
        Workflow(plan: plan.onError { try task.si })
    }

    /// Calls an errback if one of the tasks so far fails, with the arguments that Celery passes to it.
    public func onError(_ errback: Signature) -> Workflow {
        Workflow(plan: plan.onError { errback })
    }
}

extension Signature {
    /// Applies `change` to the last task inside a chain, group or chord, whose own options would apply to its first
    /// tasks.
    fileprivate func changingLastTask(_ change: (Signature) -> Signature) -> Signature {
        guard let subtaskType else { return change(self) }
        var tasks = Signature.list(kwargs[subtaskType == "chord" ? "body" : "tasks"])
        guard let last = tasks.popLast()?.changingLastTask(change) else { return self }
        var changed = self
        if subtaskType == "chord" {
            changed.kwargs["body"] = last.celeryValue
        } else {
            changed.kwargs["tasks"] = (tasks + [last]).celeryValue
        }
        return changed
    }
}
