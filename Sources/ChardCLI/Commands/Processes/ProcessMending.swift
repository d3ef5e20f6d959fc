import ArgumentParser
import CeleryWorker
import ChardDurableProcesses
import ProcessEngine

struct ProcessCancelCommand: ProcessSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "cancel",
        abstract: "End a process: what it has done is undone."
    )

    @OptionGroup var settings: SettingsOptions
    @OptionGroup var output: JSONOption
    @OptionGroup var process: ProcessArgument
    @Option(help: "Why.") var reason: String?

    func run() async throws {
        try await options.perform(
            .cancel(by: Celery.user, reason: reason),
            on: process.id,
            as: "cancel",
            details: reason ?? ""
        )
    }
}

struct ProcessRetry: ProcessSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "retry",
        abstract: "Try again what failed.",
        discussion: """
            A process that is stuck tries the failed steps again; one that is being undone, the undoing. One that has failed begins again \
            with what is not done, or not any more; with --from also with that step and all after it.
            """
    )

    @OptionGroup var settings: SettingsOptions
    @OptionGroup var output: JSONOption
    @OptionGroup var process: ProcessArgument
    @Option(help: "The step.") var from: String?
    @Option(help: "Corrected input, a JSON object; what is not in it stays as it was.") var input: String?

    func run() async throws {
        let input = try input.map { try ProcessOptions.map($0, "--input") }
        try await options.perform(
            .retry(step: from, input: input, by: Celery.user),
            on: process.id,
            as: "retry",
            details: from ?? ""
        )
    }
}

struct ProcessSkip: ProcessSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "skip",
        abstract: "Go on without a step, or take its undoing for done."
    )

    @OptionGroup var settings: SettingsOptions
    @OptionGroup var output: JSONOption
    @OptionGroup var process: ProcessArgument
    @Argument(help: "The step.") var step: String

    func run() async throws {
        try await options.perform(.skip(step: step, by: Celery.user), on: process.id, as: "skip", details: step)
    }
}

struct ProcessResolve: ProcessSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "resolve",
        abstract: "Give a step its result: somebody did it by hand."
    )

    @OptionGroup var settings: SettingsOptions
    @OptionGroup var output: JSONOption
    @OptionGroup var process: ProcessArgument
    @Argument(help: "The step.") var step: String
    @Argument(help: "What it returns, as JSON.") var value = "null"

    func run() async throws {
        let value = try ProcessOptions.value(value, "the value")
        try await options.perform(
            .resolve(step: step, value, by: Celery.user),
            on: process.id,
            as: "resolve",
            details: step
        )
    }
}
