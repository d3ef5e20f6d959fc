import CeleryProtocol
import Foundation

/// The period between `start_time` and `end_time`, in which an entry runs.
extension BeatEntry {
    /// The first run after `moment`; nil if there is none.
    ///
    /// - Parameter anchor: The run that an interval counts from.
    package func next(after moment: Timestamp, anchor: Timestamp) -> Timestamp? {
        var time: Timestamp?
        if let startTime, moment < startTime {
            let before = Timestamp(microsecondsSince1970: startTime.microsecondsSince1970 - 1)
            if case .interval = schedule {
                time = startTime
            } else {
                time = schedule.next(after: before, anchor: before, in: zone)
            }
        } else {
            time = schedule.next(after: moment, anchor: max(anchor, startTime ?? anchor), in: zone)
        }
        guard let time else { return nil }
        return endTime.map { time < $0 } == false ? nil : time
    }
}

extension SettingsReader {
    /// A time in ISO 8601. Without an offset it is a local time in `zone`.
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
    package static func hasOffset(iso text: String) -> Bool { text.dropFirst(10).contains { "Zz+-".contains($0) } }
}
