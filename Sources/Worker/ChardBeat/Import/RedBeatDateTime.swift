import CeleryProtocol
import Foundation

/// A Python `datetime` in RedBeat's own notation (`redbeat/decoder.py`).
struct RedBeatDateTime {
    private static let fields = ["year", "month", "day", "hour", "minute", "second", "microsecond"]

    let time: Timestamp
    /// The time in ISO 8601, with its own UTC offset.
    let isoText: String
    /// The name of the time zone, or nil if the value has none or only an offset.
    let zoneName: String?

    /// Returns nil if the value is not a valid `datetime`.
    init?(_ value: CeleryValue?) {
        guard let value, value["__type__"] == "datetime", let zone = Self.zone(of: value) else { return nil }
        let parts = Self.fields.map { value[$0]?.intValue ?? 0 }
        let local = String(format: "%04ld-%02ld-%02ldT%02ld:%02ld:%02ld.%06ld", arguments: parts)
        guard let clock = Timestamp(iso: local) else { return nil }

        let microseconds = value["microsecond"]?.intValue ?? 0
        time = LocalTime(clock, in: .gmt).moment(in: zone).advanced(by: .microseconds(microseconds))
        zoneName = value["timezone"]?.stringValue

        // Like Python's `isoformat`, the text has no fraction if that is zero.
        let localText = microseconds == 0 ? String(local.dropLast(".000000".count)) : local
        isoText = localText + BeatListing.text(time, in: zone).suffix("+00:00".count)
    }

    /// The time zone of a `datetime`, which is stored as an offset in seconds or as a name.
    private static func zone(of value: CeleryValue) -> TimeZone? {
        let offset = value["timezone"]?.doubleValue.flatMap { Int(exactly: $0) }
        if let offset, let zone = TimeZone(secondsFromGMT: offset) { return zone }
        return TimeZone(identifier: value["timezone"]?.stringValue ?? "UTC")
    }
}
