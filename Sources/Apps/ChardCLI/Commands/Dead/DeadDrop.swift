import ArgumentParser
import ChardDeadLetters

/// `chard dead drop`: deletes dead letters.
struct DeadDrop: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "drop",
        abstract: "Delete dead letters. This cannot be undone."
    )

    @OptionGroup var action: DeadAction

    func run() async throws {
        try await action.run("drop", "dropped") { await $0.drop($1, progress: $2) }
    }
}
