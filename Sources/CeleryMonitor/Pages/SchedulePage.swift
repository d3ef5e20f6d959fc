import CeleryProtocol
import CeleryWorker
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
        var words: String
        var isLive: Bool
        var isInFile: Bool
        var canOperate: Bool
        /// Without arguments, which may be secret.
        var definition: String
        var facts: FactGroup
        var runs: [Run]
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
        let control: BeatControl
        let (entries, runs): ([BeatEntry], [BeatRun])
        do {
            control = try BeatControl(monitor.celery)
            entries = try await control.entries()
            runs = entries.contains { $0.name == name } ? try await control.runs(of: name) : []
        } catch {
            throw PageError.unavailable(
                "Cannot read the runs from Redis: \(error). Start Redis, or check result_backend.url."
            )
        }
        guard let entry = entries.first(where: { $0.name == name }) else {
            throw PageError.notFound("There is no periodic task \(name); it may have been deleted.")
        }
        let now = Format.now
        return Model(
            entryName: name,
            words: ScheduleWords.text(entry.schedule),
            isLive: entry.isLive,
            isInFile: monitor.celery.configuration.beat.entries.contains { $0.name == name },
            canOperate: canOperate,
            definition: control.text(of: entry),
            facts: Self.facts(entry, monitor),
            runs: runs.map { Self.run($0, now) }
        )
    }

    private static func facts(_ entry: BeatEntry, _ monitor: Monitor) -> FactGroup {
        func text(_ value: CeleryValue) -> String { monitor.history.redact(PythonRepr.repr(value, maxLength: 2000)) }
        return FactGroup(
            "Details",
            [
                ("Task", entry.task), ("Arguments", entry.args.isEmpty ? nil : text(.array(entry.args))),
                ("Keyword arguments", entry.kwargs.isEmpty ? nil : text(.map(entry.kwargs))),
                (
                    "Queue",
                    entry.options.queue ?? monitor.celery.configuration.catalogue.queue(forTask: entry.task).name
                ),
                ("Schedule", "\(entry.schedule)"), ("Time zone", entry.zone.identifier),
                ("Missed runs", entry.catchUp.rawValue), ("Overlapping runs", entry.overlap.rawValue),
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
