import ArgumentParser
import CeleryWorker
import ChardBuiltinTasks
import ChardTenantStore

/// `chard shards migrate`: tables, roles and ownership on every server. It deletes nothing and may be repeated.
struct ShardsMigrate: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "migrate",
        abstract: "Update the tables and roles on every server, and assign tenants that have no owner yet.",
        discussion: """
            It also applies the new SQL files in the folder shards.migrations, in the order of their names. \
            The user in each URL must own the database. It must also be allowed to create the role chard_tenant, \
            unless that role exists. Tenants that already have a server stay there. To move them, use `chard shards \
            move`.
            """
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions

    func run() async throws {
        let layout = try settings.load().shardLayout()
        let steps = try await ShardSetup(layout, logger: .errorsOnly) { print("\($0.server): \($0.text)") }.run()
        if steps.isEmpty { print("nothing to do: \(layout.servers.count) servers are up to date") }
    }
}
