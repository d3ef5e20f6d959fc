import Foundation

extension HTTPCall.Answer {
    /// How long the server asks clients to wait before the next attempt.
    package var retryDelay: Duration? { retryAfter.flatMap { Self.retryDelay($0, now: Date()) } }

    /// Parses a `Retry-After` header, which has a number of seconds or a date (RFC 9110 §10.2.3).
    static func retryDelay(_ text: String, now: Date) -> Duration? {
        if let seconds = UInt32(text) { return .seconds(seconds) }

        let formatter = DateFormatter()
        formatter.locale = Locale(identifier: "en_US_POSIX")
        formatter.timeZone = TimeZone(secondsFromGMT: 0)
        formatter.dateFormat = "EEE, dd MMM yyyy HH:mm:ss zzz"
        guard let date = formatter.date(from: text) else { return nil }
        return .milliseconds(Int64(max(0, date.timeIntervalSince(now)) * 1000))
    }
}
