import CeleryProtocol
import Foundation

/// The period between `start_time` and `end_time`, in which an entry runs.
extension BeatEntry {
    /// The first run after `moment`; nil if there is none.
    ///
    /// - Parameter anchor: The run that an interval counts from.
    package func next(after moment: Timestamp, anchor: Timestamp) -> Timestamp? {
        guard let time = nextIgnoringEnd(after: moment, anchor: anchor) else { return nil }
        if let endTime, time >= endTime { return nil }
        return time
    }

    private func nextIgnoringEnd(after moment: Timestamp, anchor: Timestamp) -> Timestamp? {
        guard let startTime, moment < startTime else {
            return schedule.next(after: moment, anchor: max(anchor, startTime ?? anchor), in: zone)
        }
        if case .interval = schedule { return startTime }

        // A run at the start time itself counts, so search from just before it.
        let justBefore = Timestamp(microsecondsSince1970: startTime.microsecondsSince1970 - 1)
        return schedule.next(after: justBefore, anchor: justBefore, in: zone)
    }
}

extension SettingsReader {
    /// Reads a time in ISO 8601. A time without an offset is local time in `zone`.
    func moment(_ key: ConfigKey, in zone: TimeZone) -> Timestamp? {
        guard let value = text(key) else { return nil }
        guard let time = Timestamp(iso: value.text) else {
            problem("must be a time such as 2027-01-31T09:00:00+01:00, not \(value.quoted)", key, at: value)
            return nil
        }
        if Timestamp.hasOffset(iso: value.text) { return time }
        return LocalTime(time, in: .gmt).moment(in: zone)
    }
}

extension Timestamp {
    /// Whether a valid ISO 8601 text has a UTC offset.
    package static func hasOffset(iso text: String) -> Bool {
        let afterDate = text.dropFirst("YYYY-MM-DD".count)
        return afterDate.contains { "Zz+-".contains($0) }
    }
}
