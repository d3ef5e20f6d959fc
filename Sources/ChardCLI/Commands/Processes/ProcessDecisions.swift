import ArgumentParser
import CeleryWorker
import ChardDurableProcesses
import ProcessEngine

/// `chard process approvals`: which decisions are waited for.
struct ProcessApprovals: ProcessSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "approvals",
        abstract: "Show the decisions that processes wait for."
    )

    @OptionGroup var settings: SettingsOptions
    @OptionGroup var output: JSONOption

    @Option(help: "Those that this role may take.")
    var role: String?

    func run() async throws {
        try await options.withEngine { engine, _ in
            var table = TextTable("id", "process", "step", "role", "since", "until")
            for one in try await engine.approvals(for: role.map { [$0] }) {
                table.add(
                    one.process.id,
                    one.process.name,
                    one.step,
                    one.role ?? "-",
                    one.since.iso,
                    one.until?.iso ?? "-"
                )
            }
            options.output.show(table, orElse: "Nobody waits for a decision.")
        }
    }
}

/// Who decides, and what is said about it.
struct DecisionOptions: ParsableArguments {
    @Option(name: .customLong("as"), help: "Who decides. Default: the user of this machine.")
    var who = Celery.user

    @Option(help: "What is said about it.")
    var comment: String?
}

struct ProcessApprove: ProcessSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "approve",
        abstract: "Decide that a process may go on."
    )

    @OptionGroup var settings: SettingsOptions
    @OptionGroup var output: JSONOption
    @OptionGroup var process: ProcessArgument
    @Argument(help: "The step that waits for the decision.") var step: String
    @OptionGroup var decision: DecisionOptions

    func run() async throws {
        let command = ProcessCommand.approve(step: step, by: decision.who, comment: decision.comment)
        try await options.perform(command, on: process.id, as: "approve", details: step)
    }
}

struct ProcessReject: ProcessSubcommand {
    static let configuration = CommandConfiguration(commandName: "reject", abstract: "Decide that a step has failed.")

    @OptionGroup var settings: SettingsOptions
    @OptionGroup var output: JSONOption
    @OptionGroup var process: ProcessArgument
    @Argument(help: "The step that waits for the decision.") var step: String
    @OptionGroup var decision: DecisionOptions

    func run() async throws {
        let command = ProcessCommand.reject(step: step, by: decision.who, comment: decision.comment)
        try await options.perform(command, on: process.id, as: "reject", details: step)
    }
}

struct ProcessSignalCommand: ProcessSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "signal",
        abstract: "Tell a process what it waits for, or will.",
        discussion: "A signal that comes before its step waits for it."
    )

    @OptionGroup var settings: SettingsOptions
    @OptionGroup var output: JSONOption
    @OptionGroup var process: ProcessArgument
    @Argument(help: "The signal's name.") var name: String
    @Argument(help: "What the step returns, as JSON.") var value = "null"

    func run() async throws {
        let command = ProcessCommand.signal(name, try ProcessOptions.value(value, "the value"))
        try await options.perform(command, on: process.id, as: "signal", details: name)
    }
}
