import ArgumentParser
import CeleryWorker
import ChardDurableProcesses
import ChardServices
import ProcessEngine

/// `chard process approvals`: lists the steps that wait for a person's decision.
struct ProcessApprovals: ProcessSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "approvals",
        abstract: "List pending approvals, oldest first."
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
    @OptionGroup var output: JSONOption

    @Option(help: "Only approvals that this role can decide.")
    var role: String?

    @Option(help: "The maximum number of approvals to list.")
    var limit = 100

    func run() async throws {
        guard (1...100_000).contains(limit) else { throw ValidationError("--limit must be 1 to 100000") }
        try await options.withEngine { engine, _ in
            let approvals = try await engine.approvals(for: role.map { [$0] }, limit: limit + 1)
            var table = TextTable("id", "process", "step", "role", "since", "until")
            for approval in approvals.prefix(limit) {
                table.add(
                    approval.process.displayID,
                    approval.process.name,
                    approval.step,
                    approval.role ?? "-",
                    approval.since.iso,
                    approval.until?.iso ?? "-"
                )
            }
            options.output.show(table, orElse: "No approvals are pending.")
            if approvals.count > limit {
                StandardError.write("note: more than \(limit) approvals are pending; raise --limit to see the rest")
            }
        }
    }
}

/// The options that `approve` and `reject` share.
struct DecisionOptions: ParsableArguments {
    @Option(name: .customLong("as"), help: "The approver's name. Default: the current user.")
    var who = Celery.user

    @Option(help: "A comment to store with the decision.")
    var comment: String?
}

/// `chard process approve`: lets a process continue past an approval step.
struct ProcessApprove: ProcessSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "approve",
        abstract: "Approve a step that waits for approval."
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
    @OptionGroup var output: JSONOption
    @OptionGroup var process: ProcessArgument
    @Argument(help: "The approval step.") var step: String
    @OptionGroup var decision: DecisionOptions

    func run() async throws {
        let command = ProcessCommand.approve(step: step, by: decision.who, comment: decision.comment)
        try await options.perform(command, on: process.id, as: "approve", details: step)
    }
}

/// `chard process reject`: denies an approval step.
struct ProcessReject: ProcessSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "reject",
        abstract: "Reject a step that waits for approval."
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
    @OptionGroup var output: JSONOption
    @OptionGroup var process: ProcessArgument
    @Argument(help: "The approval step.") var step: String
    @OptionGroup var decision: DecisionOptions

    func run() async throws {
        let command = ProcessCommand.reject(step: step, by: decision.who, comment: decision.comment)
        try await options.perform(command, on: process.id, as: "reject", details: step)
    }
}

/// `chard process signal`: delivers an outside event to a process.
struct ProcessSignalCommand: ProcessSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "signal",
        abstract: "Send a signal to a process.",
        discussion: "A signal that arrives before its step has started is kept for that step."
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
    @OptionGroup var output: JSONOption
    @OptionGroup var process: ProcessArgument
    @Argument(help: "The signal's name.") var name: String
    @Argument(help: "The signal's value, as JSON. It becomes the step's result.") var value = "null"

    @Option(name: .customLong("id"), help: ArgumentHelp("Deduplicate the signal by this ID.", valueName: "signal-id"))
    var signalID: String?

    func validate() throws {
        if let signalID { try ProcessOptions.check(id: signalID) }
    }

    func run() async throws {
        let command = ProcessCommand.signal(
            name,
            try ProcessOptions.value(value, describedAs: "the value"),
            id: signalID
        )
        try await options.perform(command, on: process.id, as: "signal", details: name)
    }
}
