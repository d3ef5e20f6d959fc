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
        try await action.run(verb: "drop", participle: "dropped") { queue, filter, progress in
            await queue.drop(filter, progress: progress)
        }
    }
}
