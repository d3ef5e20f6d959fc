public import CeleryProtocol
import ChardIO

/// What a backfill does with one scheduled time.
public enum BackfillProgress: Sendable, Hashable {
    case sent(Timestamp, id: String)
    /// Not sent, because a run for that time has succeeded or is in progress.
    case skipped(Timestamp, id: String)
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
        var (times, last) = ([Timestamp](), from.advanced(by: .microseconds(-1)))
        let (anchor, end) = (try await anchor(of: entry, before: from), min(to, Self.now))
        while let next = entry.next(after: last, anchor: anchor), next < end {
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

    /// A run before the period, on the grid of the real runs. Without any, an interval starts with the period.
    private func anchor(of entry: BeatEntry, before start: Timestamp) async throws -> Timestamp {
        guard case .interval(let interval) = entry.schedule else { return start }
        let run = try await store.memory().last[entry.name]?.time ?? start
        guard run >= start else { return run }
        let every = max(1000, interval.every.nanoseconds / 1000)
        let steps = (run.microsecondsSince1970 - start.microsecondsSince1970) / every + 1
        return Timestamp(microsecondsSince1970: run.microsecondsSince1970 - steps * every)
    }

    /// Sends a periodic task for past times, except those for which a run has succeeded or is in progress. The task
    /// finds its time in the header `scheduled_at`.
    ///
    /// Unless the entry allows overlaps, each run is sent when the one before has finished.
    ///
    /// - Parameters:
    ///   - name: The entry's name.
    ///   - times: From `times(of:from:to:limit:)`.
    ///   - progress: Called for each time, and before each wait.
    /// - Returns: The task IDs, in the order of the times.
    /// - Throws: As `trigger`. A second call sends the remaining runs.
    public func backfill(
        _ name: String,
        at times: [Timestamp],
        progress: (BackfillProgress) -> Void = { _ in }
    ) async throws -> [String] {
        var entry = try await entry(name)
        if let last = times.max() { try Self.checkPast(last) }
        // `expires` drops a run that is late, and these are late on purpose.
        entry.options.expires = nil
        var ids: [String] = []
        for time in times {
            var attempt = try await attempt(of: entry, at: time)
            if attempt.isNeeded, entry.overlap != .allow {
                attempt = try await takeTurn(of: entry, at: time) { progress(.waiting($0)) }
            }
            ids.append(attempt.id)
            guard attempt.isNeeded else {
                progress(.skipped(time, id: attempt.id))
                continue
            }
            _ = try await sendAdmitted(entry, at: time, id: attempt.id, isAgain: true, isBackfill: true)
            try await store.note(time, id: attempt.id, of: name)
            progress(.sent(time, id: attempt.id))
        }
        return ids
    }

    private typealias Attempt = (id: String, isNeeded: Bool)

    /// The first attempt for that time that has not failed. Each has its own ID, because results and revocations stay.
    private func attempt(of entry: BeatEntry, at time: Timestamp) async throws -> Attempt {
        var number = 0
        while true {
            let id = sender.id(of: entry.name, at: time, attempt: number)
            number += 1
            guard let status = try await celery.results?.meta(of: id)?.status, status != .pending else {
                if try await celery.isRevoked(id) == true { continue }
                let place = try await celery.hiddenPlace(of: id)
                return (id, place != .delayQueue && place != .process)
            }
            if status == .success { return (id, false) }
            if status.isReady { continue }
            // A run whose worker died stays STARTED.
            var run = sender.run(id, of: entry)
            run.eta = nil
            repeat { run = try await overlaps.finder.check(run, of: entry) } while run.state == .missing
            if run.state != .ended { return (id, false) }
            if try await celery.results?.meta(of: id)?.status == .success { return (id, false) }
        }
    }

    /// Waits until no other run is unfinished. The run that it waits for may be the one for this very time.
    private func takeTurn(
        of entry: BeatEntry,
        at time: Timestamp,
        waiting: (BeatBlocker) -> Void
    ) async throws -> Attempt {
        var hasYielded = false
        while true {
            if let other = try await overlaps.unfinished(store.currentRun(of: entry.name)) {
                try await waitForEnd(of: other, entry, waiting)
            } else if !hasYielded, try await isDue(entry) {
                // The scheduler tries every second, and its run goes first.
                hasYielded = true
                try await Task.sleep(for: .milliseconds(1500))
            } else {
                let attempt = try await attempt(of: entry, at: time)
                guard attempt.isNeeded else { return attempt }
                var run = sender.run(attempt.id, of: entry)
                run.isBackfill = true
                if try await overlaps.admit(run, of: entry) == nil { return attempt }
            }
        }
    }

    private func isDue(_ entry: BeatEntry) async throws -> Bool {
        guard let last = try await store.memory().last[entry.name]?.time else { return false }
        return entry.next(after: last, anchor: last).map { $0 <= Self.now } == true
    }

    private static func checkPast(_ time: Timestamp) throws {
        guard time > now else { return }
        throw CeleryError.notRunning("\(time) is in the future; a backfill sends only runs that were due in the past")
    }
}
