import ArgumentParser
import CeleryWorker
import ChardDurableProcesses
import ProcessEngine

/// `chard process`: durable processes.
struct ProcessesCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "process",
        abstract: "Test, publish and run durable processes (sagas).",
        discussion: """
            Durable processes are stored in the PostgreSQL database set by processes.url or CHARD_PROCESSES_URL. A \
            worker that consumes the queue \(QueueCatalogue.processQueue) advances them.

            EXAMPLES:
              chard -A shop process test checkout
              chard -A shop process publish
              chard -A shop process start checkout '{"order_id": 42}' --id order-42
              chard -A shop process show order-42
              chard -A shop process retry --status stuck --dry-run
            """,
        subcommands: [
            ProcessTestCommand.self,
            ProcessPublish.self,
            ProcessVersions.self,
            ProcessRetire.self,
            ProcessStartCommand.self,
            ProcessList.self,
            ProcessShow.self,
            ProcessApprovals.self,
            ProcessApprove.self,
            ProcessReject.self,
            ProcessSignalCommand.self,
            ProcessCancelCommand.self,
            ProcessRetry.self,
            ProcessSkip.self,
            ProcessResolve.self,
            ProcessUndoCommand.self,
            ProcessMigrate.self,
            ProcessLimit.self,
            ProcessClear.self,
        ]
    )
}

/// A subcommand that uses the database. The option groups are not nested, because debug builds of ArgumentParser
/// validate a nested group many times.
protocol ProcessSubcommand: AsyncParsableCommand {
    var settings: SettingsOptions { get }
    var output: JSONOption { get }
}

extension ProcessSubcommand {
    var options: ProcessOptions { ProcessOptions(settings: settings, output: output) }
}

/// The one process that a command applies to.
struct ProcessArgument: ParsableArguments {
    @Argument(help: "The process ID, as printed by `chard process start` or `list`.")
    var id: String

    func validate() throws { try ProcessOptions.check(id: id) }
}
