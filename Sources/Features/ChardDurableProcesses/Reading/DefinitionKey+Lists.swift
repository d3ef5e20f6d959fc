/// All keys of definition files.
extension DefinitionKey {
    static let priorities = 0...255
    static let retryCounts = 0...1000
    /// The valid range of `at_once`, and of the rounds of a loop.
    static let counts = 1...10_000

    /// The keys at the top level of a file.
    static let root = [
        Self("process", .processName, "The name of the process.").required,
        Self(
            "version",
            .string(pattern: #"^(0|[1-9][0-9]*)(\.(0|[1-9][0-9]*)){2}(-[0-9A-Za-z.-]+)?$"#),
            "A semantic version such as 2.1.0. A published version is immutable."
        ).required,
        Self("description", .string(), "What the process does."),
        Self("input", .map(of: .either([.inputType, .section(input)])), "The inputs and their types, by name."),
        Self("steps", .steps(isFinally: false), "The steps, by name. Each starts when its dependencies have finished.")
            .required,
        Self(
            "finally",
            .steps(isFinally: true),
            "Steps that run once at the end, also after a failure or a cancellation."
        )
        .new,
        Self("output", .anything, "The value that the process returns."),
        Self(
            "on_failure",
            .word(ProcessDefinition.FailurePolicy.allCases.map(\.rawValue)),
            "undo (the default) compensates the finished steps. wait makes the process stuck until you intervene."
        ),
        Self("timeout", .duration, "How long the process may run. After that, on_failure applies.").new,
    ]

    /// The keys of an input in its long form.
    static let input = [
        Self("type", .inputType, "The type. Append ? to make the input optional. Default: any."),
        Self("default", .anything, "The value to use if the input is missing or null."),
    ]

    // MARK: Types of steps

    static let task = [
        Self("task", .name, "The name of the task to send.").required,
        Self("args", .anyList, "The task's positional arguments."),
        Self("kwargs", .anyMap, "The task's keyword arguments."),
        Self("queue", .name, "The queue to send the task to."),
        Self("priority", .integer(priorities), "The priority of the task's message."),
    ]

    static let subprocess = [
        Self("process", .processName, "The name of the process to start as a subprocess.").required,
        Self("version", .either([.name, .number]), "A version or a range such as ^1. Default: the latest release."),
        Self("input", .anyMap, "The input of the subprocess."),
    ]

    static let approvalStep = Self(
        "approval",
        .either([.name, .section(approval)]),
        "Waits for a person's decision. A string is the role that may decide."
    ).required

    static let approval = [
        Self("role", .name, "The role that may decide. Default: any operator."),
        Self("within", .duration, "The step fails if there is no decision in this time."),
    ]

    static let waitStep = Self(
        "wait",
        .either([.duration, .section([until.required]), .section([signal.required, signalTimeout])]),
        "Waits for a duration, until a time, or for a signal."
    ).required

    static let wait = [until, signal, signalTimeout]
    private static let until = Self("until", .either([.string(), .number]), "An ISO 8601 time, or seconds since 1970.")
    private static let signal = Self("signal", .name, "The name of the signal. Its value is the step's result.")
    private static let signalTimeout = Self("within", .duration, "The step fails if no signal arrives in this time.")

    static let first = Self(
        "first",
        .list(of: .name, atLeast: 2),
        "Waits for the first of these approvals, timers and signals, and returns its name. The others are skipped."
    ).required.new

    static let fail = Self("fail", .string(), "Fails with this message.").required.new

    // MARK: Options

    /// The options of steps that run a task or a subprocess.
    static let call = [
        Self("each", .anyList, "Runs the step once per item of this list, with {{item}} and {{index}}."),
        Self("at_once", .integer(counts), "How many items of each may run at the same time. Default: all."),
        Self("retries", .integer(retryCounts), "How often to retry the step, in addition to the task's own retries."),
        Self("backoff", .duration, "The delay before the first retry. It doubles each time. Default: 1s."),
        Self("no_retry", .names, "Errors that are not retried, as Class or module.Class.").new,
        Self("idempotent", .flag, "Whether two successful attempts have the effect of one.").new,
        within, undo,
    ]

    static let within = Self("within", .duration, "The timeout of each attempt.")
    static let undo = Self(
        "undo",
        .section(task),
        "The compensating task. Without arguments it gets the step's result."
    )
    static let after = Self(
        "after",
        .names,
        "Steps that must finish first. Steps that it refers to need not be listed."
    )
    static let when = Self(
        "when",
        .condition,
        "Skips the step if false. With item or index, it filters the items of each."
    )
    static let optional = Self("optional", .flag, "Continues the process if the step fails.")
    static let `catch` = Self(
        "catch",
        .map(of: .name),
        "Maps errors (Class, module.Class or \"*\") to the steps that handle them. The first match applies."
    ).new
    static let `repeat` = Self("repeat", .section(loop), "Repeats one or more steps until a condition is true.").new

    /// The keys inside `repeat`.
    static let loop = [
        Self("until", .condition, "Ends the loop if true. {{result}} is the result of this step.").required,
        Self("max", .integer(counts), "The maximum number of rounds. After that, the step fails with LoopLimit.")
            .required,
        Self("every", .duration, "The delay between two rounds."),
        Self("from", .name, "The first step of the loop. Default: only this step repeats."),
    ]
}
