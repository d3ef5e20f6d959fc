import ArgumentParser
import CeleryWorker
import ChardIO
import Foundation

/// `chard beat runs`: the last runs of a periodic task.
struct BeatRunsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "runs",
        abstract: "Show the last 20 runs of a periodic task and their outcomes."
    )

    @OptionGroup var entry: SteeredEntry
    @OptionGroup var output: JSONOption

    func run() async throws {
        var table = TextTable("time", "id", "state", "ended")
        try await entry.steer { control in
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
        output.show(table, orElse: "\(entry.name) has not run yet")
    }
}

/// A moment on the command line.
struct TimeArgument: ExpressibleByArgument {
    let time: Timestamp

    init?(argument: String) {
        guard let time = Timestamp(iso: argument) else { return nil }
        self.time = time
    }
}

/// `chard beat backfill`: sends the runs of a span of the past.
struct BeatBackfillCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backfill",
        abstract: "Send a periodic task once for each time it was due in a past period.",
        discussion: """
            Runs that already have a result are skipped. A task can read its scheduled time from the scheduled_at \
            header.
            """
    )

    @OptionGroup var entry: SteeredEntry

    @Option(help: "The start of the period, in ISO 8601. The default time zone is UTC.")
    var from: TimeArgument

    @Option(help: "The end of the period (exclusive). Default: now.")
    var to: TimeArgument?

    @Option(help: "Fail if the period has more runs than this.")
    var limit = BeatControl.mostRuns

    @Flag(help: "Show the times without sending any tasks.")
    var dryRun = false

    func validate() throws {
        guard limit > 0 else { throw ValidationError("--limit must be greater than 0") }
        if let to, to.time <= from.time { throw ValidationError("--to must be after --from") }
    }

    func run() async throws {
        try await entry.steer(dryRun ? nil : "backfill") { control in
            let end = to?.time ?? Timestamp(microsecondsSince1970: WallClock.microseconds)
            let times = try await control.times(of: entry.name, from: from.time, to: end, limit: limit)
            guard !dryRun else {
                for time in times { print(time) }
                return
            }
            for id in try await control.backfill(entry.name, at: times) { print(id) }
        }
    }
}
