import ArgumentParser
import CeleryMonitor
import CeleryWorker
import ChardMonitorModel
import ChardServices
import Foundation

/// `chard beat list`: shows the periodic tasks and their next runs.
struct BeatListCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "List the periodic tasks with their last and next run times."
    )

    @OptionGroup(title: SettingsOptions.title) var settings: SettingsOptions

    @Flag(name: [.customShort("j"), .long], help: "Print a JSON array instead of a table.")
    var json = false

    func run() async throws {
        let celery = Celery(configuration: try settings.load().quiet)
        defer { celery.close() }
        let listing = try await BeatListing(celery).redacted(celery.configuration.redaction)
        let blindSpot = listing.ownership.ownerOfUnlisted.blindSpot
        defer { if let blindSpot { StandardError.write("note: \(blindSpot)") } }
        if json { return CeleryValue.array(listing.rows.map(value)).printAsJSON() }
        var table = TextTable("name", "task", "schedule", "last run", "next run", "arguments")
        for row in listing.rows {
            table.add(
                row.entry.name,
                row.entry.task,
                "\(row.entry.schedule)",
                text(row.last, row) ?? (row.owner.takesChanges ? "never" : "unknown"),
                next(row),
                arguments(row.entry)
            )
        }
        if table.isEmpty { return print("No periodic tasks are defined in beat.entries or at run time.") }
        table.show()
        for row in listing.rows {
            guard let blocker = row.blocker else { continue }
            let sent = BeatListing.text(blocker.sent, in: row.entry.zone)
            print("\(row.entry.name) is blocked (overlap: \(row.entry.overlap.rawValue)): \(blocker), sent \(sent)")
        }
    }

    private func next(_ row: BeatListing.Row) -> String {
        guard row.owner.takesChanges else { return "unknown" }
        guard row.entry.isEnabled else { return "disabled" }
        guard let pause = row.pause else { return text(row.next, row) ?? "never" }
        let end = text(pause.until, row).map { " until \($0)" } ?? ""
        return "paused\(end)\(pause.reason.isEmpty ? "" : ": \(pause.reason)")"
    }

    private func text(_ moment: Timestamp?, _ row: BeatListing.Row) -> String? {
        moment.map { BeatListing.text($0, in: row.entry.zone) }
    }

    /// As the task gets them.
    private func arguments(_ entry: BeatEntry) -> String {
        let args = entry.args.map { ReplyText.plain($0) }
        let kwargs = entry.kwargs.map { "\($0.key)=\(ReplyText.plain($0.value))" }
        return (args + kwargs).joined(separator: ", ")
    }

    private func beat(_ owner: ScheduleOwner) -> String {
        owner.takesChanges ? "chard" : owner == .unknown ? "unknown" : "celery"
    }

    private func value(_ row: BeatListing.Row) -> CeleryValue {
        [
            "name": .string(row.entry.name),
            "task": .string(row.entry.task),
            "schedule": .string("\(row.entry.schedule)"),
            "args": .array(row.entry.args),
            "kwargs": .map(row.entry.kwargs),
            // What Foundation calls GMT.
            "timezone": .string(row.entry.zone == .gmt ? "UTC" : row.entry.zone.identifier),
            "enabled": .bool(row.entry.isEnabled),
            "catch_up": .string(row.entry.catchUp.rawValue),
            "last_run": text(row.last, row).map(CeleryValue.string) ?? .null,
            "next_run": text(row.next, row).map(CeleryValue.string) ?? .null,
            "pending": .bool(row.isPending),
            "live": .bool(row.entry.isLive),
            "overlap": .string(row.entry.overlap.rawValue),
            "blocked_by": row.blocker.map { blocker in
                [
                    "id": .string(blocker.id), "state": .string(blocker.state),
                    "sent": .string(BeatListing.text(blocker.sent, in: row.entry.zone)),
                ]
            } ?? .null,
            "beat": .string(beat(row.owner)),
            "paused": .bool(row.pause != nil),
            "paused_until": text(row.pause?.until, row).map(CeleryValue.string) ?? .null,
        ]
    }
}
