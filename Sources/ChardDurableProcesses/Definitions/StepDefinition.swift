import CeleryProtocol

/// One step of a process.
package struct StepDefinition: Sendable, Hashable {
    package enum Work: Sendable, Hashable {
        case task(TaskDefinition)
        /// The task once for each item of a list, so many of them at once; nil: all.
        case map(TaskDefinition, over: Template, atOnce: Int?)
        /// Somebody decides; `role` says who may.
        case approval(role: String?)
        /// So many milliseconds.
        case pause(Int)
        /// Until a time: ISO 8601, or seconds since 1970.
        case until(Template)
        case signal(String)
        /// Another process.
        case process(String, VersionRange, input: Template)
    }

    package var name: String
    package var work: Work
    /// Steps that must be over before it begins: those it names, and those it asks for something.
    package var after: [String] = []
    package var condition: Condition?
    /// Whether the process goes on when it fails.
    package var isOptional = false
    /// How often it is tried again, beyond what the task does itself.
    package var retries = 0
    /// Milliseconds before the first retry; each further one waits twice as long.
    package var backoff = 1000
    /// How long one try may take, in milliseconds.
    package var within: Int?
    package var undo: TaskDefinition?

    package init(_ name: String, _ work: Work) { (self.name, self.work) = (name, work) }

    /// What kind it is, in a word.
    package var kind: String {
        switch work {
        case .task: "task"
        case .map: "map"
        case .approval: "approval"
        case .pause, .until: "wait"
        case .signal: "signal"
        case .process: "process"
        }
    }

    /// The task, or the process, that it runs.
    package var target: String? {
        switch work {
        case .task(let task), .map(let task, _, _): task.task
        case .process(let name, _, _): name
        case .signal(let name): name
        case .approval(let role): role
        case .pause, .until: nil
        }
    }

    var isApproval: Bool { if case .approval = work { true } else { false } }

    /// Whether anything is to be undone when it has ended.
    var canBeUndone: Bool {
        if case .process = work { true } else { undo != nil }
    }

    /// What it asks for when it begins.
    var paths: [TemplatePath] {
        let own: [TemplatePath] =
            switch work {
            case .task(let task): task.paths
            case .map(let task, let list, _): task.paths + list.paths
            case .until(let time): time.paths
            case .process(_, _, let input): input.paths
            case .approval, .pause, .signal: []
            }
        return own + (condition?.paths ?? [])
    }
}

/// A task as a definition asks for it.
package struct TaskDefinition: Sendable, Hashable {
    package var task: String
    /// nil: none are given. An undo then gets the result of its step.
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
        (self.task, self.args, self.kwargs, self.queue, self.priority) = (task, args, kwargs, queue, priority)
    }

    var paths: [TemplatePath] { (args?.paths ?? []) + (kwargs?.paths ?? []) }
}
