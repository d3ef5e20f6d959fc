import ArgumentParser
import CeleryWorker

/// `chard beat set`: makes or changes a periodic task while beats run.
struct BeatSetCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "set",
        abstract: "Make a periodic task, or change one, while beats run.",
        discussion: """
            The definition is YAML, as below beat.entries: '{task: reports.daily, schedule: {crontab: "0 4 * * *"}}'. What it does \
            not name stays as it is, and null takes something away. A task of queues.yaml stays in the file, and counts again when \
            this one is deleted.
            """
    )

    @OptionGroup var entry: SteeredEntry

    @Argument(help: "What is to be set, in YAML.")
    var definition: String

    func run() async throws { try await entry.steer("set") { try await $0.set(entry.name, to: definition) } }
}

/// `chard beat delete`: takes back what was set.
struct BeatDeleteCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "delete",
        abstract: "Delete a periodic task that was set while beats run."
    )

    @OptionGroup var entry: SteeredEntry

    func run() async throws {
        try await entry.steer("delete") {
            if try await $0.delete(entry.name) { print("\(entry.name) is as in queues.yaml again") }
        }
    }
}
