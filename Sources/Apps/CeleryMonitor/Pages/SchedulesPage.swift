import CeleryProtocol
import CeleryWorker
import ChardAlerts
import ChardHistory
import ChardMonitorModel
import Foundation

/// The periodic tasks: when they ran, when they run next, which are overdue, and which beat sends them.
struct SchedulesPage: Page {
    struct Row: Sendable {
        var entryName: String
        var entryPath: String
        /// It was set while beats run.
        var isLive: Bool
        var taskName: String
        var tasksPath: String
        var words: String
        var exact: String
        var last: FormattedTime?
        /// The page and the state of the task that it has sent; nil: no event has told of it.
        var lastPath: String?
        var lastState: String?
        var lastClass: String?
        var next: FormattedTime?
        var nextText: String
        var stateText: String
        var stateKind: String
        var isOverdue: Bool
        var zone: String
        var catchUp: String
        var queue: String?
        var isPaused: Bool
        /// One that queues.yaml has switched off is not sent either way.
        var canPause: Bool
        var canSend = true
        var noRunText = "never"
    }

    struct Model: Sendable {
        var rows: [Row]
        var leaderText: String
        var leaderKind: String
        var leaderAdvice: String?
        var canAdd: Bool
        var hasActions: Bool
        /// What the page cannot show, and where to change it, unless all tasks are Chard's.
        var blindSpot: String?
        var alternative: String?
    }

    static let path = "/schedules"
    static let template = "schedules"
    static let section: Section? = .schedules
    /// Runs that are later than this are overdue: a beat sends within fractions of a second, another takes over after
    /// its lock has expired; seconds.
    static let patience = 15.0
    /// Seconds for which an unconfirmed run still counts as on time. Every run is unconfirmed for a moment, and a page that
    /// refreshes in step with the schedule would otherwise show that moment every time.
    private static let confirmationTime = 2.0

    private let canOperate: Bool

    init(_ request: PageRequest) throws(PageError) { canOperate = !request.isReadOnly }

    var topics: Set<Topic> { [.every(seconds: 5)] }

    func model(_ monitor: Monitor) async throws -> Model {
        let (listing, evidence): (BeatListing, BeatEvidence)
        do {
            (listing, evidence) = try await monitor.schedule()
        } catch {
            throw PageError.unavailable(
                "Cannot read the last runs from Redis: \(error). Start Redis, or check result_backend.url."
            )
        }
        let hasCeleryBeatStopped = listing.celeryBeat.map(evidence.showsEnd) ?? false
        var rows: [Row] = []
        for row in listing.rows {
            var shown = Self.row(row, monitor, isSent: listing.leader != nil)
            shown.canSend = listing.ownership.rejection(of: .send, for: row.entry.name) == nil
            // Without its lock, nobody can tell whether Chard's beat is on time.
            if !row.owner.isRecorded || !listing.knowsLeader { shown.show(evidence, of: row) }
            if hasCeleryBeatStopped, !row.owner.takesChanges {
                shown.stateText = "no active beat"
                shown.stateKind = "warning"
            }
            if let id = row.lastID, let task = try await monitor.history.task(id) {
                shown.lastPath = "/tasks/\(Format.path(id))"
                (shown.lastState, shown.lastClass) = (task.state, Format.stateClass(task.state))
            }
            rows.append(shown)
        }
        let owner = listing.ownership.owner()
        let unlisted = listing.ownership.ownerOfUnlisted
        let (leaderText, leaderKind) =
            hasCeleryBeatStopped
            ? ("Celery's beat has stopped", "critical")
            : Self.beat(owner, leader: listing.leader, celeryLeader: listing.celeryBeat?.leader)
        return Model(
            rows: rows,
            leaderText: leaderText,
            leaderKind: leaderKind,
            leaderAdvice: owner != .stopped
                ? nil
                : "If no Celery beat is running, start \(monitor.commands.chard) beat. Two beats send every task twice.",
            canAdd: canOperate && owner.takesChanges,
            hasActions: canOperate && rows.contains(where: \.canSend),
            blindSpot: unlisted.blindSpot ?? (owner == .notStarted ? Self.withoutApp : nil),
            alternative: unlisted.alternative
        )
    }

    private static let withoutApp = """
        No Chard beat has been seen. If you use Celery's beat, its entries are not listed. Start the monitor with \
        -A to see those of your app's beat_schedule.
        """

    private static func beat(
        _ owner: ScheduleOwner,
        leader: String?,
        celeryLeader: String?
    ) -> (text: String, kind: String) {
        if let leader { return ("\(leader) is the active beat", "good") }
        if let celeryLeader { return ("\(celeryLeader) runs Celery's beat", "good") }
        if case .celery = owner { return ("Celery's beat", "off") }
        return owner == .stopped ? ("Chard's beat has stopped", "critical") : ("no beat has been seen yet", "off")
    }

    private static func row(_ row: BeatListing.Row, _ monitor: Monitor, isSent: Bool) -> Row {
        let now = Format.now
        let next = row.next?.secondsSince1970
        let late = next.map { now - $0 } ?? 0
        let isOverdue = row.entry.isEnabled && late > patience
        let (state, kind) = Self.state(row, isOverdue: isOverdue, isSent: isSent, now: now)
        return Row(
            entryName: row.entry.name,
            entryPath: SchedulePage.path(of: row.entry.name),
            isLive: row.entry.isLive,
            taskName: row.entry.task,
            tasksPath: TaskNamePage.link(row.entry.task),
            words: ScheduleWords.text(row.entry.schedule),
            exact: "\(row.entry.schedule)",
            last: row.last.map { Format.time($0.secondsSince1970, now: now) },
            next: next.map { Format.time($0, now: now) },
            nextText: isOverdue ? "overdue by \(Format.duration(late))" : next.map { Format.ago(now - $0) } ?? "never",
            stateText: state,
            stateKind: kind,
            isOverdue: isOverdue,
            zone: row.entry.zone.identifier,
            catchUp: row.entry.catchUp.rawValue,
            queue: row.entry.options.queue ?? monitor.celery.configuration.catalogue.queue(forTask: row.entry.task).name,
            isPaused: row.pause != nil,
            canPause: row.owner.takesChanges && row.pause == nil && row.entry.isEnabled
        )
    }

    private static func state(_ row: BeatListing.Row, isOverdue: Bool, isSent: Bool, now: Double) -> (String, String) {
        if !row.entry.isEnabled { return ("disabled", "off") }
        if let pause = row.pause { return (pause.reason.isEmpty ? "paused" : "paused: \(pause.reason)", "warning") }
        if let blocker = row.blocker, isSent {
            let text = "blocked: the previous run \(blocker.whereabouts)"
            return (text, isOverdue ? "critical" : blocker.state == "running" ? "started" : "warning")
        }
        if isOverdue { return ("overdue", "critical") }
        if !isSent { return ("no active beat", "warning") }
        let isDelayed = row.isPending && now - (row.last?.secondsSince1970 ?? 0) > confirmationTime
        return isDelayed ? ("being sent", "started") : ("on time", "good")
    }
}

extension SchedulesPage.Row {
    /// Replaces what Chard's beat has recorded with what the events show. A task that does not arrive is not overdue,
    /// because another scheduler may have disabled it.
    fileprivate mutating func show(_ evidence: BeatEvidence, of row: BeatListing.Row) {
        if row.owner.takesChanges, !row.entry.isEnabled { return }
        if row.owner.takesChanges || row.last == nil, let time = evidence.seen[entryName] { last = Format.time(time) }
        noRunText = "not seen"
        if isOverdue || !row.owner.takesChanges {
            next = nil
            nextText = "unknown"
            isOverdue = false
        }
        if !row.owner.takesChanges { catchUp = "unknown" }
        guard !isPaused else { return }
        (stateText, stateKind) = evidence.foreign[entryName] == nil ? ("unknown", "off") : ("on time", "good")
    }
}
