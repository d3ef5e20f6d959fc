import ArgumentParser
import CeleryMonitor

/// `chard dead drop`: deletes dead letters.
struct DeadDrop: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "drop",
        abstract: "Delete dead letters. This cannot be undone."
    )

    @OptionGroup var deed: DeadDeed

    func run() async throws {
        try await deed.run("drop", "dropped") { await $0.drop($1, progress: $2) }
    }
}
