import CeleryProtocol
import OrderedCollections

/// Typed values in keys. `Tests/Client/ChardClientTests/Fixtures/flow/keys.json` has examples, which Python's tests share.
extension CeleryValue {
    /// One spelling for all equal values. A UUID, a date or a time becomes the string that a sender without such types uses.
    var meaning: CeleryValue {
        switch self {
        case .array(let items): .array(items.map(\.meaning))
        case .map(let map): .map(map.mapValues(\.meaning))
        case .uuid: AgentID.text(self).map(CeleryValue.string) ?? self
        case .date(let text), .time(let text): .string(text)
        case .datetime(let text): .string(Self.moment(text))
        case .decimal(let text): .decimal(Self.number(text) ?? text)
        default: self
        }
    }

    /// Whether `meaning` may differ from it.
    var hasTypedValue: Bool {
        switch self {
        case .array(let items): items.contains(where: \.hasTypedValue)
        case .map(let map): map.values.contains(where: \.hasTypedValue)
        case .uuid, .date, .time, .datetime, .decimal: true
        default: false
        }
    }

    /// Whether it equals what an operator has typed, if that is read as a value of its own type.
    func isSpelled(_ text: String) -> Bool {
        switch self {
        case .null: text == "None"
        case .bool(let value): text == (value ? "True" : "False")
        case .double(let value): Double(text) == value
        case .uuid(let hex): text.lowercased().filter { $0 != "-" } == hex.lowercased()
        case .decimal: CeleryValue.decimal(text).meaning == meaning
        case .datetime: CeleryValue.datetime(text).meaning == meaning
        default: false
        }
    }

    /// In UTC if it has a zone. A time without a zone equals no time with one, as in Python.
    private static func moment(_ text: String) -> String {
        // In the first and the last year, the time in UTC may be out of range.
        guard !text.hasPrefix("0001"), !text.hasPrefix("9999"), let utc = Timestamp(iso: text)?.iso else { return text }
        let hasZone = text.dropFirst("YYYY-MM-DD".count).contains { "+-Zz".contains($0) }
        return hasZone ? utc : String(utc.dropLast("+00:00".count))
    }

    /// Without needless zeros, and without an exponent unless that is large. Nil if the text is not a finite number.
    private static func number(_ text: String) -> String? {
        let isSigned = text.first == "-" || text.first == "+"
        let parts = text.dropFirst(isSigned ? 1 : 0).lowercased()
            .split(separator: "e", maxSplits: 1, omittingEmptySubsequences: false)
        let halves = parts[0].split(separator: ".", maxSplits: 1, omittingEmptySubsequences: false)
        let all = halves.joined()
        guard let power = Int32(parts.count == 2 ? parts[1] : "0"), !all.isEmpty,
            all.utf8.allSatisfy({ (UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) })
        else { return nil }
        var digits = String(all.drop { $0 == "0" })
        // The number of digits before the point.
        let point = halves[0].count - (all.count - digits.count) + Int(power)
        while digits.last == "0" { digits.removeLast() }
        guard !digits.isEmpty else { return "0" }
        let sign = text.first == "-" ? "-" : ""
        if abs(point) > 100 { return "\(sign)0.\(digits)E\(point)" }
        if point <= 0 { return "\(sign)0.\(String(repeating: "0", count: -point))\(digits)" }
        if point >= digits.count { return sign + digits + String(repeating: "0", count: point - digits.count) }
        return "\(sign)\(digits.prefix(point)).\(digits.dropFirst(point))"
    }
}
