public import CeleryProtocol
import ChardIO
import ChardStores

/// What a backfill does with one scheduled time.
public enum BackfillProgress: Sendable, Hashable {
    /// The run for that time was sent.
    case sent(Timestamp, id: String)
    /// Nothing was sent, because a run for that time has succeeded or may be in progress.
    case skipped(Timestamp, id: String)
    /// A run for that time was sent before, but has no result and no longer exists. It is sent again.
    case lost(Timestamp, id: String)
    /// The next run waits for this one, because the entry does not allow overlaps.
    case waiting(BeatBlocker)
}

/// Backfills, which send the runs of a period in the past.
extension BeatControl {
    /// The default limit for the runs of one backfill.
    public static let mostRuns = 1000

    /// The past times at which a periodic task was due in a period, by its current schedule.
    ///
    /// - Parameters:
    ///   - name: The entry's name.
    ///   - from: The start of the period.
    ///   - to: The end of the period, which is exclusive. Times in the future are left out.
    ///   - limit: The maximum number of times.
    /// - Returns: The times, the oldest first.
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
        let grids = try await grids(of: entry, start: from)
        let end = min(to, sender.now)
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

    /// The grids of an interval entry. Without stored ones, the interval follows its last run, or else starts with the
    /// period.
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
    ///   - times: The times that `times(of:from:to:limit:)` has returned.
    ///   - dryRun: Whether to report the same progress without sending or waiting.
    ///   - progress: Called for each time, and before each wait.
    /// - Returns: The task IDs, in the order of the times.
    /// - Throws: The errors of `trigger`. A second call sends the remaining runs.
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

        // Lost runs are found before anything is sent, because a queue with messages hides whether a run is still in
        // it.
        var initialAttempts: [Attempt] = []
        for time in times { initialAttempts.append(try await attempt(of: entry, at: time, lost: [])) }
        let unconfirmed = initialAttempts.filter { $0.state == .unconfirmed }.map(\.id)
        let lost = try await overlaps.finder.lost(among: unconfirmed, of: entry, in: sender.run("", of: entry).queue)

        var ids: [String] = []
        for (time, initial) in zip(times, initialAttempts) {
            var attempt = initial.state == .present ? initial : try await attempt(of: entry, at: time, lost: lost)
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

    /// Sends the run for one time.
    ///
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

    /// What is known about one attempt to run an entry for a scheduled time.
    private enum AttemptState {
        /// The attempt was never sent.
        case new
        /// The attempt has succeeded or is in progress.
        case present
        /// The attempt was sent, and has no result.
        case unconfirmed
        /// The attempt was sent, and a search has shown that it no longer exists.
        case lost

        /// Whether the backfill must send the attempt.
        var isNeeded: Bool { self == .new || self == .lost }
    }

    private typealias Attempt = (id: String, state: AttemptState)

    /// The first attempt for that time that has not failed. Each has its own ID, because results and revocations stay.
    private func attempt(of entry: BeatEntry, at time: Timestamp, lost: Set<String>) async throws -> Attempt {
        var number = 0
        while true {
            let id = sender.id(of: entry.name, at: time, attempt: number)
            let status = try await celery.results?.meta(of: id)?.status ?? .pending
            let state =
                if status == .pending {
                    try await stateOfPending(id, isFirst: number == 0, of: entry, at: time, lost: lost)
                } else {
                    try await stateOfStarted(id, status: status, of: entry)
                }
            if let state { return (id, state) }
            number += 1
        }
    }

    /// The state of an attempt that has no stored status, or nil if it was revoked.
    ///
    /// - Parameter isFirst: Whether it is the first attempt, whose ID the scheduler also uses.
    private func stateOfPending(
        _ id: String,
        isFirst: Bool,
        of entry: BeatEntry,
        at time: Timestamp,
        lost: Set<String>
    ) async throws -> AttemptState? {
        if try await celery.isRevoked(id) == true { return nil }
        let location = try await celery.waitLocation(of: id)
        if location == .delayQueue || location == .process { return .present }

        let isScheduled = try await store.runs(of: entry.name).contains { $0.time == time && $0.id == nil }
        let isBackfilled = try await store.isBackfilled(id)
        guard isBackfilled || (isScheduled && isFirst) else { return .new }
        return lost.contains(id) ? .lost : .unconfirmed
    }

    /// The state of an attempt that has a stored status, or nil if it has ended without success.
    private func stateOfStarted(_ id: String, status: TaskState, of entry: BeatEntry) async throws -> AttemptState? {
        if status == .success { return .present }
        if status.isReady { return nil }

        // A run whose worker died stays STARTED, so only a search shows whether it still exists.
        var run = sender.run(id, of: entry)
        run.eta = nil
        repeat {
            run = try await overlaps.finder.check(run, of: entry)
        } while run.state == .missing
        guard run.state == .ended else { return .present }
        return try await celery.results?.meta(of: id)?.status == .success ? .present : nil
    }

    /// Waits until no other run is unfinished, and makes the attempt the current run if it is still needed. The run
    /// that it waits for may be the one for this very time.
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

    /// Whether the scheduler has a run of the entry to send.
    private func isDue(_ entry: BeatEntry) async throws -> Bool {
        guard let last = try await store.memory().last[entry.name]?.time else { return false }
        guard let next = entry.next(after: last, anchor: last) else { return false }
        return next <= sender.now
    }

    private static func checkPast(_ time: Timestamp) throws {
        guard time > now else { return }
        throw CeleryError.notRunning("\(time) is in the future; a backfill sends only runs that were due in the past")
    }
}
