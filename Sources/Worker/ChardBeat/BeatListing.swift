public import CeleryProtocol
import ChardIO
import ChardStores
public import Foundation

/// The entries with their last and next runs, for those who look.
public struct BeatListing: Sendable {
    public struct Row: Sendable {
        public var entry: BeatEntry
        /// nil: it has not run yet, or nobody remembers.
        public var last: Timestamp?
        /// The id of the task that this run has sent.
        public var lastID: String?
        /// A time that has passed is overdue. nil: it does not run, never again, or Celery's beat may be sending it.
        public var next: Timestamp?
        /// A run was begun and not confirmed yet.
        public var isPending: Bool
        /// Somebody has paused it.
        public var pause: BeatPause?
        /// The unfinished run that a due run would wait for or be skipped for, as the active beat last saw it.
        public var blocker: BeatBlocker?
        package var owner = ScheduleOwner.chard
    }

    public var rows: [Row]
    /// The beat that sends, host and process; nil when none does, or nobody can tell.
    public var leader: String?
    /// Whether `leader` can be told: it is kept in Redis.
    public var knowsLeader = false
    package private(set) var ownership = ScheduleOwnership()
    /// Celery's beat, if `chard` runs it or has run it last.
    package private(set) var celeryBeat: CeleryBeatRecord?
    /// The last run that this beat has sent, by the entry's name.
    private var celeryBeatRuns: [String: BeatRun] = [:]

    /// How long somebody waits who wants to see it.
    private static let patience = Duration.seconds(3)

    /// Reads the last runs from Redis; without one, next runs are counted from now.
    public init(_ celery: Celery) async throws {
        let settings = celery.configuration.beat
        let prefix = celery.configuration.beatPrefix
        let memory: BeatMemory
        var pauses: [String: BeatPause] = [:]
        var blockers: [String: BeatBlocker] = [:]
        var imported: [String: Timestamp] = [:]
        var entries = settings.entries
        let sender = BeatSender(celery: celery, prefix: prefix)
        let record = try await celery.celeryBeatRecord()
        if let client = celery.results?.client {
            let store = RedisBeatStore(client: client, prefix: prefix)
            memory = try await store.memory(timeout: Self.patience)
            pauses = try await store.pauses()
            imported = try await store.importedRuns()
            entries = settings.entries(with: try await store.liveEntries())
            let overlaps = OverlapGuard(store: store, sender: sender)
            for entry in entries { blockers[entry.name] = try await overlaps.blocker(of: entry) }
            do {
                leader = try await celery.leaderOfOwnBeat(beside: record)
                knowsLeader = true
            } catch  where settings.lock == .kubernetes {
                // The schedule is also listed from outside the cluster, and by pods without a token.
                celery.logger.debug("cannot read beat's Lease: \(error)")
            }
        } else {
            memory = BeatMemory()
        }
        let isLeading = knowsLeader || celery.results?.client == nil ? leader != nil : nil
        ownership = try await celery.scheduleOwnership(of: entries.map(\.name), isLeading: isLeading)
        let now = Timestamp(microsecondsSince1970: celery.clock.wallTime)
        let resumed = pauses.compactMapValues { $0.isOver(at: now) ? $0.until : nil }
        pauses = pauses.filter { !$0.value.isOver(at: now) }
        rows = entries.map { entry in
            let stored = memory.last[entry.name]
            let from = stored?.fingerprint == entry.fingerprint ? stored?.time ?? now : now
            let last = memory.begun[entry.name] ?? stored?.time
            return Row(
                entry: entry,
                last: last ?? imported[entry.name],
                lastID: last.map { sender.id(of: entry.name, at: $0) },
                next: entry.isEnabled && entry.endTime.map { $0 > now } != false
                    ? entry.next(after: max(from, resumed[entry.name] ?? from), anchor: from) : nil,
                isPending: memory.pending[entry.name] != nil,
                pause: pauses[entry.name],
                blocker: blockers[entry.name]
            )
        }
        celeryBeat = record
        for entry in entries where record != nil {
            celeryBeatRuns[entry.name] = try await celery.celeryBeatRuns(of: entry.name).first
        }
        assignOwners()
    }

    /// The listing for someone who has seen Celery's beat at work.
    package func assumingCeleryBeat(_ reason: String) -> BeatListing {
        var listing = self
        listing.ownership.successorReason = ownership.successorReason ?? reason
        listing.assignOwners()
        return listing
    }

    /// Chard's records and pauses say nothing about a task that another beat sends.
    private mutating func assignOwners() {
        rows = rows.map { [ownership, celeryBeatRuns] row in
            let owner = ownership.owner(of: row.entry.name)
            let run = celeryBeatRuns[row.entry.name]
            let foreign = Row(entry: row.entry, last: run?.time, lastID: run?.id, isPending: false)
            var row = owner.takesChanges ? row : foreign
            row.owner = owner
            return row
        }
    }

    /// ISO 8601 on the clock of the zone, to the second: `2026-03-29T04:00:00+02:00`.
    public static func text(_ moment: Timestamp, in zone: TimeZone) -> String {
        let local = LocalTime(moment, in: zone)
        let (date, time) = (local.date, local.secondOfDay)
        let offset = zone.offset(at: moment.wholeSeconds)
        func pad(_ number: Int, _ width: Int = 2) -> String {
            let digits = String(number)
            return String(repeating: "0", count: max(0, width - digits.count)) + digits
        }
        return "\(pad(date.year, 4))-\(pad(date.month))-\(pad(date.day))"
            + "T\(pad(time / 3600)):\(pad(time / 60 % 60)):\(pad(time % 60))"
            + "\(offset < 0 ? "-" : "+")\(pad(abs(offset) / 3600)):\(pad(abs(offset) / 60 % 60))"
    }
}
