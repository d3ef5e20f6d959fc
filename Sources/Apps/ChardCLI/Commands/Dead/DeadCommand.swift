import ArgumentParser

/// `chard dead`: the messages that could not be run.
struct DeadCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "dead",
        abstract: "Show, requeue or drop dead letters (messages that could not be run).",
        subcommands: [DeadList.self, DeadShow.self, DeadRequeue.self, DeadDrop.self],
        defaultSubcommand: DeadList.self
    )
}
