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

        let backfill = Backfill(control: self, entry: entry, isDryRun: dryRun)
        return try await backfill.run(at: times, progress: progress)
    }

    private static func checkPast(_ time: Timestamp) throws {
        guard time > now else { return }
        throw CeleryError.notRunning("\(time) is in the future; a backfill sends only runs that were due in the past")
    }
}
