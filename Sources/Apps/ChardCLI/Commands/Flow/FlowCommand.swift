import ArgumentParser
import CeleryWorker
import ChardMonitorModel

/// `chard flow`: pauses and limits that hold tasks back.
struct FlowCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "flow",
        abstract: "Show and change limits and unique tasks.",
        discussion: """
            Flow control rules are concurrency limits, throttles, fairness, unique tasks and debouncing.

            EXAMPLES:
              # Show what is paused, and which tasks are waiting for a limit
              chard -A shop flow
              # Change a limit on all workers, and restore the configured one
              chard -A shop flow set shop.charge_card 'concurrency: {limit: 3}'
              chard -A shop flow reset shop.charge_card
            """,
        subcommands: [FlowList.self, FlowSet.self, FlowReset.self, FlowRelease.self, FlowDrop.self],
        defaultSubcommand: FlowList.self
    )
}

/// `chard flow set`: rules that override those of queues.yaml.
struct FlowSet: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "set",
        abstract: "Set a task's flow control rules. All workers apply them within a second.",
        discussion: """
            The rules are YAML, in the same format as under tasks: in queues.yaml: 'concurrency: {limit: 3, key: \
            customer_id}', 'unique: true', 'debounce: 5s', 'throttle: 10/s', 'fair: customer_id'. Set a rule to none \
            to disable it. These rules override those of the app and of queues.yaml until you run `chard flow reset`.
            """
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions

    @Argument(help: "The task's name, or a pattern such as shop.emails.*.")
    var task: String

    @Argument(help: "The rules, in YAML.")
    var definition: String

    func run() async throws {
        let celery = Celery(configuration: try settings.load().quiet)
        defer { celery.close() }
        await celery.checkStore()
        let flow = try FlowControl(celery)
        try await celery.audited("flow-set", task, details: definition) { try await flow.set(task, to: definition) }
        Confirmation.show("Set the rules of \(task). They apply until you run `chard flow reset`.")
        await NameHints(celery: celery).check(task: task)
    }
}

/// `chard flow reset`: removes the overrides.
struct FlowReset: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "reset",
        abstract: "Remove a task's run-time rules, so that its configured rules apply again."
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions

    @Argument(help: "The task name or pattern that was passed to `chard flow set`.")
    var task: String

    func run() async throws {
        let celery = Celery(configuration: try settings.load().quiet)
        defer { celery.close() }
        let flow = try FlowControl(celery)
        try await celery.audited("flow-reset", task) {
            guard try await flow.reset(task) else {
                throw CeleryError.notRunning("no run-time rules are set for \"\(task)\"; `chard flow` lists the rules")
            }
        }
        Confirmation.show("Removed the run-time rules of \(task). Its configured rules apply again.")
    }
}
