import ArgumentParser
import CeleryWorker
import ChardIO
import ChardServices
import Foundation

/// `chard beat runs`: the last runs of a periodic task.
struct BeatRunsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "runs",
        abstract: "Show the last 20 runs of a periodic task and their outcomes."
    )

    @OptionGroup var entry: BeatEntryArgument
    @OptionGroup var output: JSONOption

    func run() async throws {
        var table = TextTable("time", "id", "state", "ended")
        let owner = try await entry.perform(.look) { control in
            let zone = try await control.entries().first { $0.name == entry.name }?.zone ?? .gmt
            for run in try await control.runs(of: entry.name) {
                table.add(
                    BeatListing.text(run.time, in: zone),
                    run.id,
                    run.state?.rawValue ?? "not known",
                    run.dateDone ?? ""
                )
            }
        }

        let emptyText = owner.takesChanges ? "not run yet" : "no recorded runs"
        output.show(table, orElse: "\(entry.name) has \(emptyText)")
        if let explanation = owner.explanation {
            StandardError.write("note: \(explanation) Its runs are recorded only if `chard` has started it.")
        }
    }
}
