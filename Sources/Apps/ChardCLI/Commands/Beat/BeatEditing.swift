import ArgumentParser
import CeleryWorker

/// `chard beat set`: creates or changes a periodic task at run time.
struct BeatSetCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "set",
        abstract: "Create or change a periodic task at run time.",
        discussion: """
            The definition is YAML, in the same format as an entry in beat.entries. Keys that you omit keep their \
            values, and null removes a key. This command does not change queues.yaml. The definition in the file \
            applies again after `chard beat delete`.

            EXAMPLES:
              chard -A shop beat set sync '{task: shop.sync_stock, schedule: 10m}'
              chard -A shop beat set sync '{schedule: {crontab: "0 4 * * *"}}'
            """
    )

    @OptionGroup var entry: BeatEntryArgument

    @Argument(help: "The keys to set, in YAML.")
    var definition: String

    func run() async throws {
        try await entry.perform(.change, auditedAs: "set") {
            try await $0.set(entry.name, to: definition)
            Confirmation.show("Saved the periodic task \(entry.name).")
        }
    }
}

/// `chard beat delete`: removes what `set` has stored.
struct BeatDeleteCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "delete",
        abstract: "Delete a periodic task that was set at run time."
    )

    @OptionGroup var entry: BeatEntryArgument

    func run() async throws {
        try await entry.perform(.change, auditedAs: "delete") { control in
            let isStillDefined = try await control.delete(entry.name)
            if isStillDefined {
                print("\(entry.name) now uses its definition in queues.yaml")
            } else {
                Confirmation.show("Deleted the periodic task \(entry.name).")
            }
        }
    }
}
