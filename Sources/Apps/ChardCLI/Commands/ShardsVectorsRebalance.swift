import ArgumentParser
import CeleryWorker
import ChardBuiltinTasks
import ChardTenantStore

/// `chard shards vectors rebalance`: takes collections and points to where the settings want them.
struct ShardsVectorsRebalance: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "rebalance",
        abstract: "Move collections to match the settings while workers keep running.",
        discussion: """
            After you change vectors.stores, vectors.routing or vectors.spread, restart all workers with the new \
            settings, then run this command. To remove a store, set `leaving: true` on it, run this command, then \
            delete the store from the settings. To resume an interrupted rebalance, run the command again. It reads \
            only the stores in the settings, and applies to every collection in them, including misplaced ones and \
            those of other programs. It deletes a record only after it has verified the copy. If a collection cannot \
            be copied exactly, it prints the reason and exits with 1.
            """
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions

    func run() async throws {
        let vectors = try settings.load().vectors(logger: .errorsOnly)
        let report = try await VectorRebalance(vectors) { print($0) }.run()
        guard report.wasNeeded else { return print("nothing to do: the configured layout is already active") }
        print(
            "done: moved \(report.movedPoints) points in \(report.movedCollections) collections, deleted "
                + "\(report.clearedCollections) collections from their old stores"
        )
    }
}
