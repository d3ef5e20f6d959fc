import Foundation

/// The time zone of a page, which the browser sends in a cookie (monitor/theme.js). The default, and that of all APIs,
/// is UTC.
package struct ViewerTimeZone: Sendable, Hashable {
    package static let utc = ViewerTimeZone(zone: .gmt, name: "UTC")
    /// The zone of the page that is being rendered.
    @TaskLocal package static var current = utc

    private let zone: TimeZone
    /// The IANA name, such as `Europe/Berlin`.
    package let name: String

    private init(zone: TimeZone, name: String) {
        self.zone = zone
        self.name = name
    }

    /// Returns nil unless `name` is the IANA name of a time zone.
    package init?(_ name: String) {
        guard name.utf8.count <= 64, name.utf8.allSatisfy(Self.isNameByte), let zone = TimeZone(identifier: name) else {
            return nil
        }
        self = ["UTC", "Etc/UTC", "GMT"].contains(name) ? .utc : ViewerTimeZone(zone: zone, name: name)
    }

    private static func isNameByte(_ byte: UInt8) -> Bool {
        switch Unicode.Scalar(byte) {
        case "a"..."z", "A"..."Z", "0"..."9", "/", "_", "-", "+": true
        default: false
        }
    }

    package var isUTC: Bool { self == .utc }

    /// The seconds by which the zone is ahead of UTC, at a time in seconds since 1970.
    package func offset(at seconds: Double) -> Int {
        isUTC ? 0 : zone.secondsFromGMT(for: Date(timeIntervalSince1970: seconds))
    }

    /// The text that follows a time in this zone, such as `UTC` or `+02:00`.
    package func suffix(at seconds: Double) -> String {
        guard !isUTC else { return "UTC" }
        let minutes = offset(at: seconds) / 60
        let sign = minutes < 0 ? "−" : "+"
        return "\(sign)\(Self.twoDigits(abs(minutes) / 60)):\(Self.twoDigits(abs(minutes) % 60))"
    }

    private static func twoDigits(_ number: Int) -> String { number < 10 ? "0\(number)" : "\(number)" }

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
            let digits = zone.dropFirst().filter(\.isNumber)
            let offset = number(digits.prefix(2)) * 3600 + number(digits.dropFirst(2)) * 60
            guard let fixed = TimeZone(secondsFromGMT: sign == "-" ? -offset : offset) else { return nil }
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
