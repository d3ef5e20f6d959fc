import Foundation

/// The time zone of a page, which the browser sends in a cookie (monitor/theme.js). The default, and that of all APIs,
/// is UTC.
package struct ViewerTimeZone: Sendable, Hashable {
    package static let utc = ViewerTimeZone(zone: .gmt, name: "UTC")
    /// The zone of the page that is being rendered.
    @TaskLocal package static var current = utc

    private let zone: TimeZone
    /// `Europe/Berlin`.
    package let name: String

    private init(zone: TimeZone, name: String) {
        self.zone = zone
        self.name = name
    }

    /// - Parameter name: An IANA name. Returns nil for any other string.
    package init?(_ name: String) {
        let isName =
            name.utf8.count <= 64
            && name.utf8.allSatisfy { byte in
                switch byte {
                case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                    UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "/"), UInt8(ascii: "_"), UInt8(ascii: "-"),
                    UInt8(ascii: "+"):
                    true
                default: false
                }
            }
        guard isName, let zone = TimeZone(identifier: name) else { return nil }
        self = ["UTC", "Etc/UTC", "GMT"].contains(name) ? .utc : ViewerTimeZone(zone: zone, name: name)
    }

    package var isUTC: Bool { self == .utc }

    /// Seconds ahead of UTC.
    package func offset(at seconds: Double) -> Int {
        isUTC ? 0 : zone.secondsFromGMT(for: Date(timeIntervalSince1970: seconds))
    }

    /// `UTC`, or `+02:00`.
    package func suffix(at seconds: Double) -> String {
        guard !isUTC else { return "UTC" }
        let minutes = offset(at: seconds) / 60
        let hour = abs(minutes) / 60
        let minute = abs(minutes) % 60
        return "\(minutes < 0 ? "−" : "+")\(hour < 10 ? "0" : "")\(hour):\(minute < 10 ? "0" : "")\(minute)"
    }

    /// Parses seconds since 1970, or a time such as `2026-11-21T20:00`. Hours and seconds are optional, and an offset
    /// (`Z`, `+02:00`) overrides this zone.
    package func moment(_ text: String) -> Double? {
        if let seconds = Double(text) { return seconds.isFinite ? seconds : nil }
        let pattern =
            /(\d{4})-(\d{1,2})-(\d{1,2})(?:[T ](\d{1,2})(?::(\d{2})(?::(\d{2})(?:\.\d+)?)?)?)?(Z|[+-]\d{2}:?\d{2})?/
        guard let match = text.wholeMatch(of: pattern) else { return nil }
        func number(_ part: Substring?) -> Int { part.flatMap { Int($0) } ?? 0 }
        let (_, year, month, day, hour, minute, second, zone) = match.output
        guard (1...12).contains(number(month)), (1...31).contains(number(day)), number(hour) < 25 else { return nil }
        var calendar = Calendar(identifier: .gregorian)
        calendar.timeZone = self.zone
        if let zone, let sign = zone.first {
            let parts = zone.dropFirst().filter(\.isNumber)
            let ahead = number(parts.prefix(2)) * 3600 + number(parts.dropFirst(2)) * 60
            guard let fixed = TimeZone(secondsFromGMT: sign == "-" ? -ahead : ahead) else { return nil }
            calendar.timeZone = fixed
        }
        let components = DateComponents(
            year: number(year),
            month: number(month),
            day: number(day),
            hour: number(hour),
            minute: number(minute),
            second: number(second)
        )
        return calendar.date(from: components)?.timeIntervalSince1970
    }
}
