import CeleryProtocol
import ChardIO
import Foundation

/// The regular times at which an interval entry ran from some moment on.
///
/// An interval restarts when its entry is first seen, enabled or changed. Each start adds a grid and keeps the earlier
/// ones, so past times, and the task IDs that follow from them, stay the same.
package struct IntervalGrid: Sendable, Hashable {
    /// The moment after which the grid applies. An entry's first grid also applies before it.
    var since: Timestamp
    /// A time on the grid.
    var anchor: Timestamp
    /// The description of the schedule to which the grid belongs.
    var schedule: String

    /// The stored form, with the times in microseconds since 1970.
    var text: String { "\(since.microsecondsSince1970) \(anchor.microsecondsSince1970) \(schedule)" }
}

extension IntervalGrid {
    /// The units that a relative interval is rounded down to, in microseconds.
    private static let day: Int64 = 86_400_000_000
    private static let hour: Int64 = 3_600_000_000
    private static let minute: Int64 = 60_000_000

    init?(text: String) {
        let parts = text.split(separator: " ", maxSplits: 2)
        guard parts.count == 3, let since = Int64(parts[0]), let anchor = Int64(parts[1]) else { return nil }
        self.since = Timestamp(microsecondsSince1970: since)
        self.anchor = Timestamp(microsecondsSince1970: anchor)
        schedule = String(parts[2])
    }

    /// The grid of an entry that counts from `last`. Returns nil if the entry has no interval.
    init?(_ entry: BeatEntry, last: Timestamp, since: Timestamp) {
        let last = max(last, entry.startTime ?? last)
        guard case .interval = entry.schedule, let next = entry.schedule.next(after: last, anchor: last, in: entry.zone)
        else { return nil }
        self.init(since: since, anchor: next, schedule: "\(entry.schedule)")
    }

    /// The grid's first time after `moment`, which may be before the anchor.
    func next(after moment: Timestamp, of entry: BeatEntry) -> Timestamp? {
        guard case .interval(let interval) = entry.schedule else { return nil }
        let every = max(1000, interval.every.nanoseconds / 1000)
        let relativeUnit = [Self.day, Self.hour, Self.minute].first { $0 <= every } ?? 1
        let unit = interval.isRelative ? relativeUnit : 1
        let step = every - every % unit

        var steps = (moment.microsecondsSince1970 - anchor.microsecondsSince1970) / step - 1
        while true {
            let exact = Timestamp(microsecondsSince1970: anchor.microsecondsSince1970 + steps * step)
            let time = unit == Self.day ? followingCalendar(exact, in: entry.zone) : exact
            if time > moment { return time }
            steps += 1
        }
    }

    /// Shifts a time by the change of the UTC offset since the anchor, because relative days follow the calendar.
    private func followingCalendar(_ exact: Timestamp, in zone: TimeZone) -> Timestamp {
        var time = exact
        // The second pass corrects a time next to a change of the clock.
        for _ in 0..<2 {
            let shift = zone.offset(at: anchor.wholeSeconds) - zone.offset(at: time.wholeSeconds)
            time = exact.advanced(by: .seconds(shift))
        }
        return time
    }
}

extension BeatEntry {
    /// The first time after `moment` at which the entry was due.
    ///
    /// - Parameter grids: The grids of its interval, the oldest first. Other schedules have none.
    func pastTime(after moment: Timestamp, on grids: [IntervalGrid]) -> Timestamp? {
        let start = max(moment, startTime?.advanced(by: .microseconds(-1)) ?? moment)
        for (index, grid) in grids.enumerated() {
            guard let time = grid.next(after: index == 0 ? start : max(start, grid.since), of: self) else { break }
            let isSuperseded = index + 1 < grids.count && time > grids[index + 1].since
            if isSuperseded { continue }
            if let endTime, time >= endTime { return nil }
            return time
        }
        return next(after: moment, anchor: moment)
    }
}

extension BeatStore {
    /// The grids of the entry's current interval, the oldest first.
    func grids(of entry: BeatEntry) async throws -> [IntervalGrid] {
        try await allGrids(of: entry.name).filter { $0.schedule == "\(entry.schedule)" }
    }

    /// Records that an interval counts from `last`, unless that continues its latest grid.
    func noteGrid(of entry: BeatEntry, last: Timestamp, now: Timestamp) async throws {
        guard let grid = IntervalGrid(entry, last: last, since: now) else { return }
        let before = grid.anchor.advanced(by: .microseconds(-1))
        guard try await grids(of: entry).last?.next(after: before, of: entry) != grid.anchor else { return }
        try await add(grid, of: entry.name)
    }
}
