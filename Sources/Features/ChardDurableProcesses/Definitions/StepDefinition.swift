import CeleryProtocol

/// One step of a process.
package struct StepDefinition: Sendable, Hashable {
    /// What a step does.
    package enum Work: Sendable, Hashable {
        case task(TaskDefinition)
        /// A person's decision. `role` says who may decide.
        case approval(role: String?)
        /// A delay in milliseconds.
        case pause(Int)
        /// A delay until a time, which is given in ISO 8601 or in seconds since 1970.
        case until(Template)
        /// A wait for the signal with this name.
        case signal(String)
        /// A subprocess.
        case process(String, VersionRange, input: Template)
        /// The first of these approvals, timers and signals to end. Its result is that step's name.
        case first([String])
        /// Fails with this message.
        case fail(Template)
    }

    /// Runs a task or a subprocess once for each item of a list.
    package struct FanOut: Sendable, Hashable {
        package var list: Template
        /// How many items may run at the same time, or nil for all.
        package var atOnce: Int?

        package init(_ list: Template, atOnce: Int? = nil) {
            self.list = list
            self.atOnce = atOnce
        }
    }

    /// An error branch: `step` runs if the error matches `pattern`.
    package struct Catch: Sendable, Hashable {
        /// An exception's class, with or without its module, or `*`.
        package var pattern: String
        package var step: String

        package init(_ pattern: String, step: String) {
            self.pattern = pattern
            self.step = step
        }
    }

    /// Repeats the steps from `from` to this one until a condition holds.
    package struct Loop: Sendable, Hashable {
        /// The condition that ends the loop. It is evaluated when this step succeeds, with the step's result as
        /// `{{result}}`.
        package var until: Condition
        /// The maximum number of rounds, including the first.
        package var limit: Int
        /// Milliseconds between two rounds.
        package var every: Int
        /// The first step of the loop, or nil if only this step repeats.
        package var from: String?

        package init(until: Condition, limit: Int, every: Int = 0, from: String? = nil) {
            self.until = until
            self.limit = limit
            self.every = every
            self.from = from
        }
    }

    package var name: String
    package var work: Work
    package var each: FanOut?
    /// The steps that must end before this one begins. `DefinitionCheck.linked` adds those that its templates refer to.
    package var after: [String] = []
    /// The steps in `after` that it only waits for, without belonging to their branch.
    package var observed: Set<String> = []
    package var condition: Condition?
    /// Whether the process continues when the step fails.
    package var isOptional = false
    /// Retries in addition to the task's own.
    package var retries = 0
    /// Milliseconds before the first retry. Each further one waits twice as long.
    package var backoff = 1000
    /// Errors that are not retried, as in `Catch.pattern`.
    package var noRetry: [String] = []
    /// The error branches, of which the first that matches is taken.
    package var catches: [Catch] = []
    /// How long one attempt may take, in milliseconds.
    package var within: Int?
    /// The task that compensates the step.
    package var undo: TaskDefinition?
    package var loop: Loop?
    /// Whether two attempts that both succeed have the effect of one.
    package var isIdempotent = false
    /// Whether the step belongs to `finally`, which runs after the other steps and their compensation.
    package var isFinally = false

    package init(_ name: String, _ work: Work) {
        self.name = name
        self.work = work
    }

    /// The step's type in one word, for people to read.
    package var kind: String {
        switch work {
        case .task: each == nil ? "task" : "map"
        case .approval: "approval"
        case .pause, .until: "wait"
        case .signal: "signal"
        case .process: "process"
        case .first: "first"
        case .fail: "fail"
        }
    }

    /// The task, process, signal or role that the step names.
    package var target: String? {
        switch work {
        case .task(let task): task.task
        case .process(let name, _, _): name
        case .signal(let name): name
        case .approval(let role): role
        case .pause, .until, .first, .fail: nil
        }
    }

    var isApproval: Bool { if case .approval = work { true } else { false } }

    var isProcess: Bool { if case .process = work { true } else { false } }

    /// Whether the step runs a task or a subprocess, and so can have an effect.
    var isCall: Bool { if case .task = work { true } else { isProcess } }

    /// The steps that a `first` step chooses from.
    var candidates: [String] { if case .first(let names) = work { names } else { [] } }

    /// Whether the step can be compensated. A subprocess can even without `undo`, because it compensates its own steps.
    var canBeUndone: Bool { isProcess || undo != nil }

    /// Whether one of the step's error branches leads to the step with this name.
    func hasHandler(_ name: String) -> Bool { catches.contains { $0.step == name } }

    /// Whether `when` selects items of the list instead of the whole step.
    var filtersItems: Bool {
        guard each != nil, let condition else { return false }
        return condition.paths.contains { $0.root == "item" || $0.root == "index" }
    }

    /// The references in the step's `work`.
    var workPaths: [TemplatePath] {
        switch work {
        case .task(let task): task.paths
        case .until(let template), .fail(let template), .process(_, _, let template): template.paths
        case .approval, .pause, .signal, .first: []
        }
    }

    /// All references that are evaluated when the step begins.
    var paths: [TemplatePath] { workPaths + (each?.list.paths ?? []) + (condition?.paths ?? []) }
}

/// The task that a step calls.
package struct TaskDefinition: Sendable, Hashable {
    package var task: String
    /// The positional arguments. A compensation with neither `args` nor `kwargs` gets the result of its step.
    package var args: Template?
    package var kwargs: Template?
    package var queue: String?
    package var priority: Int?

    package init(
        _ task: String,
        args: Template? = nil,
        kwargs: Template? = nil,
        queue: String? = nil,
        priority: Int? = nil
    ) {
        self.task = task
        self.args = args
        self.kwargs = kwargs
        self.queue = queue
        self.priority = priority
    }

    var paths: [TemplatePath] { (args?.paths ?? []) + (kwargs?.paths ?? []) }
}

extension StepDefinition {
    /// Whether the step waits for a signal.
    var isSignal: Bool {
        if case .signal = work { true } else { false }
    }
}
