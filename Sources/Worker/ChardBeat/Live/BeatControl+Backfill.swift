public import CeleryProtocol
import ChardIO
import ChardStores

/// What a backfill does with one scheduled time.
public enum BackfillProgress: Sendable, Hashable {
    case sent(Timestamp, id: String)
    /// Not sent, because a run for that time has succeeded or may be in progress.
    case skipped(Timestamp, id: String)
    /// A run for that time was sent before, but has no result and no longer exists. It is sent again.
    case lost(Timestamp, id: String)
    /// The next run waits for this one, because the entry does not allow overlaps.
    case waiting(BeatBlocker)
}

/// Runs for a period in the past.
extension BeatControl {
    /// The default limit for the runs of one backfill.
    public static let mostRuns = 1000

    /// The past times at which a periodic task was due in a period, by its current schedule.
    ///
    /// - Parameters:
    ///   - name: The entry's name.
    ///   - from: The start of the period.
    ///   - to: Its end, exclusive. Times in the future are left out.
    ///   - limit: The most times to accept.
    /// - Returns: The oldest first.
    /// - Throws: `CeleryError` for an unknown entry, a start in the future or too many times, and errors of Redis.
    public func times(
        of name: String,
        from: Timestamp,
        to: Timestamp,
        limit: Int = BeatControl.mostRuns
    ) async throws -> [Timestamp] {
        let entry = try await entry(name)
        try Self.checkPast(from)
        var times = [Timestamp]()
        var last = from.advanced(by: .microseconds(-1))
        let (grids, end) = (try await grids(of: entry, start: from), min(to, sender.now))
        while let next = entry.pastTime(after: last, on: grids), next < end {
            guard times.count < limit else {
                throw CeleryError.notRunning(
                    "\(name) is due more than \(limit) times in that period; use a shorter period or raise the limit"
                )
            }
            times.append(next)
            last = next
        }
        return times
    }

    /// Without stored grids, an interval follows its last run, or else starts with the period.
    private func grids(of entry: BeatEntry, start: Timestamp) async throws -> [IntervalGrid] {
        let grids = try await store.grids(of: entry)
        guard grids.isEmpty else { return grids }
        let last = try await store.memory().last[entry.name]?.time ?? entry.startTime ?? start
        return IntervalGrid(entry, last: last, since: start).map { [$0] } ?? []
    }

    /// Sends a periodic task for past times, except those for which a run has succeeded or is in progress. The task
    /// finds its time in the header `scheduled_at`.
    ///
    /// Unless the entry allows overlaps, each run is sent when the one before has finished.
    ///
    /// - Parameters:
    ///   - name: The entry's name.
    ///   - times: From `times(of:from:to:limit:)`.
    ///   - dryRun: Reports the same progress, but sends nothing and does not wait.
    ///   - progress: Called for each time, and before each wait.
    /// - Returns: The task IDs, in the order of the times.
    /// - Throws: As `trigger`. A second call sends the remaining runs.
    public func backfill(
        _ name: String,
        at times: [Timestamp],
        dryRun: Bool = false,
        progress: (BackfillProgress) -> Void = { _ in }
    ) async throws -> [String] {
        var entry = try await entry(name)
        if let last = times.max() { try Self.checkPast(last) }
        // `expires` drops a run that is late, and these are late on purpose.
        entry.options.expires = nil
        if !dryRun, let first = times.min(), try await store.grids(of: entry).isEmpty {
            try await store.noteGrid(of: entry, last: first, now: first)
        }
        // Before anything is sent, because a queue with messages hides whether a run is still in it.
        var known: [Attempt] = []
        for time in times { known.append(try await attempt(of: entry, at: time, lost: [])) }
        let unconfirmed = known.filter { $0.state == .unconfirmed }.map(\.id)
        let lost = try await overlaps.finder.lost(among: unconfirmed, of: entry, in: sender.run("", of: entry).queue)

        var ids: [String] = []
        for (time, first) in zip(times, known) {
            var attempt = first.state == .present ? first : try await attempt(of: entry, at: time, lost: lost)
            if attempt.state.isNeeded, entry.overlap != .allow, !dryRun {
                attempt = try await takeTurn(of: entry, at: time, lost: lost) { progress(.waiting($0)) }
            }
            ids.append(attempt.id)
            if attempt.state == .lost { progress(.lost(time, id: attempt.id)) }
            var isSent = attempt.state.isNeeded
            if isSent, !dryRun { isSent = try await send(attempt, of: entry, at: time) }
            progress(isSent ? .sent(time, id: attempt.id) : .skipped(time, id: attempt.id))
        }
        return ids
    }

    /// - Returns: false if a concurrent backfill has sent the run.
    private func send(_ attempt: Attempt, of entry: BeatEntry, at time: Timestamp) async throws -> Bool {
        guard try await store.claimBackfill(attempt.id) || attempt.state == .lost else { return false }
        do {
            _ = try await sendAdmitted(entry, at: time, id: attempt.id, isAgain: true, isBackfill: true)
        } catch {
            try? await store.releaseBackfill(attempt.id)
            throw error
        }
        try await store.note(time, id: attempt.id, of: entry.name)
        return true
    }

    private enum AttemptState {
        case new
        /// It has succeeded or is in progress.
        case present
        /// It was sent and has no result. It is `lost` if a search has shown that it no longer exists.
        case unconfirmed, lost

        var isNeeded: Bool { self == .new || self == .lost }
    }

    private typealias Attempt = (id: String, state: AttemptState)

    /// The first attempt for that time that has not failed. Each has its own ID, because results and revocations stay.
    private func attempt(of entry: BeatEntry, at time: Timestamp, lost: Set<String>) async throws -> Attempt {
        var number = 0
        while true {
            let id = sender.id(of: entry.name, at: time, attempt: number)
            number += 1
            guard let status = try await celery.results?.meta(of: id)?.status, status != .pending else {
                if try await celery.isRevoked(id) == true { continue }
                let place = try await celery.waitLocation(of: id)
                if place == .delayQueue || place == .process { return (id, .present) }
                let isScheduled = try await store.runs(of: entry.name).contains { $0.time == time && $0.id == nil }
                let isBackfilled = try await store.isBackfilled(id)
                let wasSent = isBackfilled || isScheduled && number == 1
                return (id, !wasSent ? .new : lost.contains(id) ? .lost : .unconfirmed)
            }
            if status == .success { return (id, .present) }
            if status.isReady { continue }
            // A run whose worker died stays STARTED.
            var run = sender.run(id, of: entry)
            run.eta = nil
            repeat { run = try await overlaps.finder.check(run, of: entry) } while run.state == .missing
            if run.state != .ended { return (id, .present) }
            if try await celery.results?.meta(of: id)?.status == .success { return (id, .present) }
        }
    }

    /// Waits until no other run is unfinished. The run that it waits for may be the one for this very time.
    private func takeTurn(
        of entry: BeatEntry,
        at time: Timestamp,
        lost: Set<String>,
        waiting: (BeatBlocker) -> Void
    ) async throws -> Attempt {
        var hasYielded = false
        while true {
            if let other = try await overlaps.unfinished(store.currentRun(of: entry.name)) {
                try await waitForEnd(of: other, entry, waiting)
            } else if !hasYielded, try await isDue(entry) {
                // The scheduler tries every second, and its run goes first.
                hasYielded = true
                try await celery.clock.sleep(for: .milliseconds(1500))
            } else {
                let attempt = try await attempt(of: entry, at: time, lost: lost)
                guard attempt.state.isNeeded else { return attempt }
                var run = sender.run(attempt.id, of: entry)
                run.isBackfill = true
                if try await overlaps.admit(run, of: entry) == nil { return attempt }
            }
        }
    }

    private func isDue(_ entry: BeatEntry) async throws -> Bool {
        guard let last = try await store.memory().last[entry.name]?.time else { return false }
        return entry.next(after: last, anchor: last).map { $0 <= sender.now } == true
    }

    private static func checkPast(_ time: Timestamp) throws {
        guard time > now else { return }
        throw CeleryError.notRunning("\(time) is in the future; a backfill sends only runs that were due in the past")
    }
}
