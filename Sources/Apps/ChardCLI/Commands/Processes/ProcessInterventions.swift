import ArgumentParser
import CeleryWorker
import ChardDurableProcesses
import ProcessEngine

/// `chard process cancel`: stops processes, and compensates what they have done.
struct ProcessCancelCommand: BulkProcessCommand {
    static let configuration = CommandConfiguration(
        commandName: "cancel",
        abstract: "Cancel processes and compensate their finished steps.",
        discussion: "Without --status, filters select queued, running and stuck processes."
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
    @OptionGroup var output: JSONOption
    @OptionGroup var selection: ProcessSelection
    @OptionGroup var filters: ProcessFilterOptions
    @Option(help: "The reason to record in the history.") var reason: String?

    func run() async throws {
        let command = ProcessCommand.cancel(by: Celery.user, reason: reason)
        var change = BulkChange(
            verb: "cancel",
            details: reason ?? "",
            statuses: [.queued, .running, .stuck],
            apply: { engine, id in try await engine.perform(command, on: id) }
        )
        // A parent cancels its subprocesses. If one were cancelled first, the parent would fail instead.
        change.narrow = { processes in
            let selectedIDs = Set(processes.map(\.id))
            return processes.filter { process in
                guard let parent = process.parent else { return true }
                return !selectedIDs.contains(parent)
            }
        }
        try await run(change)
    }
}

/// `chard process retry`: runs the failed steps of processes again.
struct ProcessRetry: BulkProcessCommand {
    static let configuration = CommandConfiguration(
        commandName: "retry",
        abstract: "Retry the failed steps or compensations of processes.",
        discussion: """
            A stuck process retries its failed steps. A compensating process retries the compensation now. A failed \
            process restarts with the steps that are unfinished or were compensated, and with --from also with that \
            step and those after it.

            Without --status, filters select stuck processes.
            """
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
    @OptionGroup var output: JSONOption
    @OptionGroup var selection: ProcessSelection
    @OptionGroup var filters: ProcessFilterOptions
    @Option(help: "The step to retry from.") var from: String?
    @Option(help: "Corrected input as a JSON object. Other inputs keep their values.") var input: String?

    func run() async throws {
        let input = try input.map { try ProcessOptions.map($0, describedAs: "--input") }
        let command = ProcessCommand.retry(step: from, input: input, by: Celery.user)
        let change = BulkChange(
            verb: "retry",
            details: from ?? "",
            statuses: [.stuck],
            apply: { engine, id in try await engine.perform(command, on: id) }
        )
        try await run(change)
    }
}

/// `chard process migrate`: moves processes to another version of their definition.
struct ProcessMigrate: BulkProcessCommand {
    static let configuration = CommandConfiguration(
        commandName: "migrate",
        abstract: "Move processes to another published version of their definition.",
        discussion: """
            Filters require --name. Without --status, they select queued, running and stuck processes. Processes that \
            already have the version are skipped.
            """
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
    @OptionGroup var output: JSONOption
    @OptionGroup var selection: ProcessSelection
    @OptionGroup var filters: ProcessFilterOptions
    @Option(help: ArgumentHelp("The new version, for example 2.1.1.", valueName: "version")) var to: String
    @Flag(help: "Then retry each process that is stuck or has failed.") var retry = false

    func run() async throws {
        let version = try ProcessOptions.version(to)
        let retry = retry
        if selection.ids.isEmpty, selection.name == nil {
            throw ValidationError("pass the ID of a process to migrate, or --name")
        }

        let change = BulkChange(
            verb: "migrate",
            details: "to \(version)\(retry ? ", with retry" : "")",
            statuses: [.queued, .running, .stuck],
            narrow: { processes in processes.filter { $0.version != version.description } },
            apply: { engine, id in
                let status = try await engine.migrate(id, to: version, by: Celery.user)
                guard retry, status == .stuck || status == .failed else { return status }
                do {
                    return try await engine.perform(.retry(step: nil, input: nil, by: Celery.user), on: id)
                } catch {
                    throw ProcessRefusal("the process was migrated to \(version), but the retry failed: \(error)")
                }
            }
        )
        try await run(change)
    }
}

/// `chard process skip`: lets a process continue without a step.
struct ProcessSkip: ProcessSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "skip",
        abstract: "Continue without a step, or without its compensation.",
        discussion: "If the step succeeded twice, this keeps both effects."
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
    @OptionGroup var output: JSONOption
    @OptionGroup var process: ProcessArgument
    @Argument(help: "The step to skip.") var step: String

    func run() async throws {
        try await options.perform(.skip(step: step, by: Celery.user), on: process.id, as: "skip", details: step)
    }
}

/// `chard process resolve`: supplies the result of a step that an operator has done by hand.
struct ProcessResolve: ProcessSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "resolve",
        abstract: "Mark a step as done manually, with a result."
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
    @OptionGroup var output: JSONOption
    @OptionGroup var process: ProcessArgument
    @Argument(help: "The step to resolve.") var step: String
    @Argument(help: "The step's result, as JSON.") var value = "null"

    func run() async throws {
        let command = ProcessCommand.resolve(
            step: step,
            try ProcessOptions.value(value, describedAs: "the result"),
            by: Celery.user
        )
        try await options.perform(command, on: process.id, as: "resolve", details: step)
    }
}

/// `chard process undo`: compensates the duplicate effect of a step.
struct ProcessUndoCommand: ProcessSubcommand {
    static let configuration = CommandConfiguration(
        commandName: "undo",
        abstract: "Compensate the extra success of a step that succeeded twice.",
        discussion: "To keep both effects instead, use `chard process skip`."
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
    @OptionGroup var output: JSONOption
    @OptionGroup var process: ProcessArgument
    @Argument(help: "The step that succeeded twice.") var step: String

    func run() async throws {
        try await options.perform(.compensate(step: step, by: Celery.user), on: process.id, as: "undo", details: step)
    }
}
