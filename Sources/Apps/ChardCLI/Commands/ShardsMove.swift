import ArgumentParser
import CeleryWorker
import ChardBuiltinTasks
import ChardSharding
import ChardTenantStore
import Foundation

/// `chard shards move`: takes tenants to another server while tasks go on.
struct ShardsMove: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "move",
        abstract: "Move tenants to another server while tasks keep running.",
        discussion: """
            Writes for these tenants pause briefly at the end. Nothing else is blocked. To resume an interrupted \
            move, run the command again. Running workers follow the move automatically. Update shards.servers \
            afterwards, so that new workers find the tenants directly.
            """
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions

    @Option(name: .long, help: "The tenants to move: a range such as 1000..1999, or a single tenant number.")
    var tenants: String

    @Option(name: .customLong("to"), help: "The name of the target server in shards.servers.")
    var server: String

    @Option(name: .long, help: "Seconds to wait for unavailable servers. Default: 60.")
    var timeout: Seconds?

    func run() async throws {
        let layout = try settings.load().shardLayout()
        let move = try TenantMove(
            TenantRange(tenants),
            to: server,
            layout: layout,
            patience: timeout?.duration ?? .seconds(60),
            logger: .errorsOnly,
            report: { try? FileHandle.standardError.write(contentsOf: Data("\($0)\n".utf8)) }
        )
        let report = try await move.run()
        await move.close()
        for part in report.parts {
            let fence = part.fenced.components
            let milliseconds = fence.seconds * 1_000 + fence.attoseconds / 1_000_000_000_000_000
            print(
                "tenants \(part.range): \(part.rows) rows from \(part.source) to \(server); writes waited \(milliseconds) ms"
            )
        }
        if report.parts.isEmpty { print("nothing to do: tenants \(tenants) are on \(server)") }
    }
}
