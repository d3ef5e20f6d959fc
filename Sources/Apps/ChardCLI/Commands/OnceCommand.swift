import ArgumentParser
import CeleryMonitor
import CeleryWorker
import ChardMonitorModel
import ChardStores

/// `chard once`: lists and resolves the `once` steps that are in doubt.
struct OnceCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "once",
        abstract: "List and resolve `once` steps that are in doubt.",
        discussion: """
            A step is in doubt if it was interrupted, so that it may or may not have taken effect.

            EXAMPLES:
              chard -A shop once
              chard -A shop once resolve charge-42 --done '"receipt-7"'
              chard -A shop once resolve charge-42 --not-done
            """,
        subcommands: [List.self, Resolve.self],
        defaultSubcommand: List.self
    )

    /// `chard once list`: shows the steps that may or may not have taken effect.
    struct List: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "list",
            abstract: "List the steps in doubt, the oldest first."
        )

        @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions
        @OptionGroup var output: JSONOption

        func run() async throws {
            let celery = Celery(configuration: try settings.load().quiet)
            defer { celery.close() }

            var table = TextTable("id", "step", "tenant", "client", "task", "task id", "began", "reason")
            for doubtfulStep in try await OnceCommand.store(celery).stepsInDoubt() {
                let step = doubtfulStep.redacted(celery.configuration.redaction)
                let began = step.since.map { Timestamp(microsecondsSince1970: Int64($0) * 1_000_000).iso }
                table.add(
                    step.id,
                    step.name,
                    step.tenant ?? "",
                    step.client ?? "",
                    step.task ?? "",
                    step.taskID ?? "",
                    began ?? "",
                    step.reason
                )
            }
            output.show(table, orElse: "No step is in doubt.")
        }
    }

    /// `chard once resolve`: records the operator's decision about one step.
    struct Resolve: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            commandName: "resolve",
            abstract: "Record whether a step in doubt took effect.",
            discussion: "It sends no task. If the step's task has failed, send it again afterwards."
        )

        @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions

        @Argument(help: "The ID that `chard once list` prints, or the step's name.")
        var step: String

        @Option(
            parsing: .unconditional,
            help: ArgumentHelp(
                "It took effect. Tasks get this result: JSON, such as null, or - to read it from standard input.",
                valueName: "result"
            )
        )
        var done: String?

        @Flag(help: "It had no effect. The next task that reaches it runs it again.")
        var notDone = false

        func validate() throws {
            guard (done != nil) != notDone else { throw ValidationError("pass either --done RESULT or --not-done") }
        }

        func run() async throws {
            let resultJSON = try done.map { JSONWriter.bytes(try StateInput.json($0)) }
            let celery = Celery(configuration: try settings.load().quiet)
            defer { celery.close() }

            let store = try OnceCommand.store(celery)
            let doubtfulStep = try choose(from: await store.stepsInDoubt())
            let title = doubtfulStep.redacted(celery.configuration.redaction).title

            let outcome = notDone ? "not done" : "done"
            try await celery.audited("once-resolve", title, details: outcome) {
                guard try await store.resolve(doubtfulStep, answer: resultJSON) else {
                    throw CeleryError.notRunning("the step \(title) is no longer in doubt, and was not changed")
                }
            }
            print("Resolved the step \(title) as \(outcome). If its task has failed, send it again.")
        }

        /// Returns the one step that the argument selects by its ID or its name.
        private func choose(from steps: [DoubtfulStep]) throws -> DoubtfulStep {
            let matches = steps.filter { $0.id == step || $0.name.utf8.elementsEqual(step.utf8) }
            guard let first = matches.first else {
                throw CeleryError.notRunning("no step \"\(step)\" is in doubt; `chard once list` prints those that are")
            }
            guard matches.count == 1 else {
                throw CeleryError.notRunning(
                    "\(matches.count) tenants or clients have a step \"\(step)\" in doubt; pass its ID from `chard once list`"
                )
            }
            return first
        }
    }

    private static func store(_ celery: Celery) throws -> OnceStore {
        guard let store = celery.onceStore else {
            throw CeleryError.notRunning("steps are stored in Redis; set result_backend.url, or pass -A with your app")
        }
        return store
    }
}
