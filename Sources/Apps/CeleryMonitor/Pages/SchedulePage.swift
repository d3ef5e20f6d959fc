import CeleryProtocol
import CeleryWorker
import ChardAlerts
import ChardMonitorModel
import Foundation

/// One periodic task: what it sends, its last runs, and a form to change it.
struct SchedulePage: Page {
    struct Run: Sendable {
        var runID: String
        var runPath: String
        var runState: String
        var runClass: String
        var time: FormattedTime
        var ended: FormattedTime?
    }

    struct Model: Sendable {
        var entryName: String
        /// The schedule in words.
        var words: String
        var isLive: Bool
        var isInFile: Bool
        var canOperate: Bool
        /// The entry as text for the form. It omits the arguments, which may be secret.
        var definition: String
        var facts: FactGroup
        var arguments: KeyValues?
        var runs: [Run]
        /// Who sends the task and where to change it, unless Chard's beat does.
        var explanation: String?
        var alternative: String?
    }

    static let path = "/schedules/:name"
    static let template = "schedule"
    static let section: Section? = .schedules

    static func path(of entry: String) -> String { "/schedules/\(Format.path(entry))" }

    private let name: String
    private let canOperate: Bool

    init(_ request: PageRequest) throws(PageError) {
        name = try request.parameter("name")
        canOperate = !request.isReadOnly
    }

    var topics: Set<Topic> { [.every(seconds: 5)] }

    func title(_ model: Model) -> String { name }

    func model(_ monitor: Monitor) async throws -> Model {
        // There is no control without Redis, which an app with another scheduler may not have.
        let control = try? BeatControl(monitor.celery)
        let listing: BeatListing
        var runs: [BeatRun] = []
        do {
            listing = try await monitor.schedule().listing
            if let control, listing.rows.contains(where: { $0.entry.name == name }) {
                runs = try await monitor.ask(.redis) { try await control.runs(of: name) }
            } else if listing.celeryBeat != nil {
                runs = try await monitor.celery.celeryBeatRuns(of: name)
            }
        } catch {
            throw PageError.unavailable(
                "Cannot read the runs from Redis: \(error). Start Redis, or check result_backend.url."
            )
        }

        guard let row = listing.rows.first(where: { $0.entry.name == name }) else {
            throw PageError.notFound(
                listing.ownership.rejection(of: .look, for: name)
                    ?? "There is no periodic task \(name); it may have been deleted."
            )
        }

        let entry = row.entry
        let now = Format.now
        return Model(
            entryName: name,
            words: ScheduleWords.text(entry.schedule),
            isLive: entry.isLive,
            isInFile: monitor.celery.configuration.beat.entries.contains { $0.name == name },
            canOperate: canOperate && control != nil && row.owner.takesChanges,
            definition: control?.text(of: entry) ?? "",
            facts: Self.facts(row, monitor),
            arguments: KeyValues(args: entry.args, kwargs: entry.kwargs, of: entry.task, monitor.redaction),
            runs: runs.map { Self.run($0, now) },
            explanation: row.owner.explanation,
            alternative: row.owner.alternative
        )
    }

    private static func facts(_ row: BeatListing.Row, _ monitor: Monitor) -> FactGroup {
        let entry = row.entry
        let isSentByChard = row.owner.takesChanges
        let queue = entry.options.queue ?? monitor.celery.configuration.catalogue.queue(forTask: entry.task).name
        return FactGroup(
            "Details",
            [
                ("Task", entry.task),
                ("Queue", queue),
                ("Schedule", "\(entry.schedule)"),
                ("Time zone", entry.zone.identifier),
                ("Missed runs", isSentByChard ? entry.catchUp.rawValue : nil),
                ("Overlapping runs", isSentByChard ? entry.overlap.rawValue : nil),
                ("Blocked by", row.blocker.map { "\($0)" }),
                ("Start time", entry.startTime.map { BeatListing.text($0, in: entry.zone) }),
                ("End time", entry.endTime.map { BeatListing.text($0, in: entry.zone) }),
            ]
        )
    }

    private static func run(_ run: BeatRun, _ now: Double) -> Run {
        let ended = run.dateDone.flatMap { Timestamp(iso: $0) }
        return Run(
            runID: run.id,
            runPath: "/tasks/\(Format.path(run.id))",
            runState: run.state?.rawValue ?? "unknown",
            runClass: run.state.map { Format.stateClass($0.rawValue) } ?? "off",
            time: Format.time(run.time.secondsSince1970, now: now),
            ended: ended.map { Format.time($0.secondsSince1970, now: now) }
        )
    }
}
