import ArgumentParser
import CeleryWorker
import ChardIO
import ChardServices
import Foundation

/// `chard beat backfill`: sends the runs of a past period.
struct BeatBackfillCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "backfill",
        abstract: "Send a periodic task once for each time it was due in a past period.",
        discussion: """
            Runs that have succeeded or are in progress are skipped, and failed ones are sent again. Unless the entry \
            has overlap: allow, the command sends each run when the one before has finished. A task can read its \
            scheduled time from the scheduled_at header.

            An interval's past times count from its first run, or else from start_time or the first backfill's --from.

            EXAMPLES:
              chard -A shop beat backfill daily-report --from 2026-03-01 --to 2026-03-08
            """
    )

    @OptionGroup var entry: BeatEntryArgument

    @Option(help: "The start of the period, in ISO 8601. The default time zone is UTC.")
    var from: TimeArgument

    @Option(help: "The end of the period (exclusive). Default: now.")
    var to: TimeArgument?

    @Option(help: "Fail if the period has more runs than this.")
    var limit = BeatControl.mostRuns

    @Flag(help: "Show the times that would be sent, without sending any tasks.")
    var dryRun = false

    func validate() throws {
        guard limit > 0 else { throw ValidationError("--limit must be greater than 0") }
        if let to, to.time <= from.time { throw ValidationError("--to must be after --from") }
    }

    func run() async throws {
        try await entry.perform(.send, auditedAs: dryRun ? nil : "backfill") { control in
            let now = Timestamp(microsecondsSince1970: WallClock.microseconds)
            let end = to?.time ?? now
            let times = try await control.times(of: entry.name, from: from.time, to: end, limit: limit)

            if end > now { StandardError.write("--to is in the future; only past runs are included") }
            if times.isEmpty { StandardError.write("\(entry.name) was not due in that period") }
            if let beatEntry = try await control.entries().first(where: { $0.name == entry.name }) {
                await warnIfZoneMatters(of: beatEntry, times: times, control: control, now: now)
                warnIfResultsAreIgnored(by: beatEntry)
            }

            var sent = 0
            _ = try await control.backfill(entry.name, at: times, dryRun: dryRun) { progress in
                if case .sent = progress { sent += 1 }
                show(progress)
            }
            if !dryRun, !times.isEmpty { Confirmation.show("Sent \(sent.counted("run")) of \(entry.name).") }
        }
    }

    /// Warns if the entry stores no results, without which a run that has succeeded cannot be skipped.
    private func warnIfResultsAreIgnored(by beatEntry: BeatEntry) {
        guard beatEntry.options.ignoreResult ?? false else { return }
        StandardError.write(
            "\(entry.name) has ignore_result, so times that the scheduler has already run are sent again"
        )
    }

    /// Warns if the period would have other runs in the entry's time zone.
    private func warnIfZoneMatters(
        of beatEntry: BeatEntry,
        times: [Timestamp],
        control: BeatControl,
        now: Timestamp
    ) async {
        let start = from.time(in: beatEntry.zone)
        let end = to?.time(in: beatEntry.zone)
        guard start != from.time || end != to?.time else { return }

        let localTimes = try? await control.times(of: beatEntry.name, from: start, to: end ?? now, limit: limit)
        guard let localTimes, localTimes != times else { return }

        var period = "--from \(BeatListing.text(start, in: beatEntry.zone))"
        if let end { period += " --to \(BeatListing.text(end, in: beatEntry.zone))" }
        StandardError.write(
            "times without an offset are UTC; in \(beatEntry.zone.identifier) the period has other runs. For those, use \(period)"
        )
    }

    private func show(_ progress: BackfillProgress) {
        switch progress {
        case .sent(let time, let id): print(dryRun ? "\(time)" : id)
        case .skipped(let time, let id):
            if !dryRun { print(id) }
            StandardError.write("\(time) is not sent again: its run has succeeded or may be in progress")
        case .lost(let time, _):
            StandardError.write(
                "\(time) is repeated: its earlier run was lost, or its result has expired or was not stored"
            )
        case .waiting(let blocker): StandardError.write("waiting: \(blocker)")
        }
    }
}
