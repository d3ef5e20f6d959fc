public import CeleryProtocol
import ChardIO

/// Runs for a span of the past.
extension BeatControl {
    /// Runs that one backfill sends at most, unless told otherwise.
    public static let mostRuns = 1000

    /// The times at which a periodic task is due in a span, by its schedule as it is now.
    ///
    /// - Parameters:
    ///   - name: Of the entry.
    ///   - from: The first moment of the span.
    ///   - to: The moment after the last.
    ///   - limit: More are refused.
    /// - Returns: The oldest first.
    /// - Throws: `CeleryError` when there is no such entry, or there are too many; what Redis says.
    public func times(
        of name: String,
        from: Timestamp,
        to: Timestamp,
        limit: Int = BeatControl.mostRuns
    ) async throws -> [Timestamp] {
        let entry = try await entry(name)
        var (times, last) = ([Timestamp](), from.advanced(by: .microseconds(-1)))
        let anchor = try await anchor(of: entry, before: last)
        while let next = entry.schedule.next(after: last, anchor: anchor, in: entry.zone), next < to {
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

    /// Intervals are counted from a run; those of the past lie on the same grid.
    private func anchor(of entry: BeatEntry, before moment: Timestamp) async throws -> Timestamp {
        guard case .interval(let interval) = entry.schedule, let run = try await store.memory().last[entry.name]?.time,
            run > moment
        else { return moment }
        let every = max(1000, interval.every.nanoseconds / 1000)
        let steps = (run.microsecondsSince1970 - moment.microsecondsSince1970) / every + 1
        return Timestamp(microsecondsSince1970: run.microsecondsSince1970 - steps * every)
    }

    /// Sends a periodic task for times of the past. A run that has a result is not sent again. The task finds the time for which it
    /// runs in the header `scheduled_at`.
    ///
    /// - Parameters:
    ///   - name: Of the entry.
    ///   - times: As `times(of:from:to:limit:)` gives them.
    /// - Returns: The ids of the tasks, in that order.
    /// - Throws: As `trigger`; what was sent before stays sent, and a second call sends the others.
    public func backfill(_ name: String, at times: [Timestamp]) async throws -> [String] {
        let entry = try await entry(name)
        var (ids, sent) = ([String](), [Timestamp]())
        do {
            for time in times {
                ids.append(try await sender.send(entry, at: time, isAgain: true, isBackfill: true))
                sent.append(time)
            }
        } catch {
            try await store.note(sent, of: name)
            throw error
        }
        try await store.note(sent, of: name)
        return ids
    }
}
