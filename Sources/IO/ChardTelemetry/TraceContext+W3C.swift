/// The headers `traceparent` and `tracestate` (https://www.w3.org/TR/trace-context/).
extension TraceContext {
    static let parentHeader = "traceparent"
    static let stateHeader = "tracestate"

    /// `00-<trace>-<span>-<flags>`.
    var parentText: String {
        "00-\(Self.hex(traceID.high))\(Self.hex(traceID.low))-\(Self.hex(spanID))-\(isSampled ? "01" : "00")"
    }

    /// - Parameters:
    ///   - parent: `traceparent`; nil is returned for what is none.
    ///   - state: `tracestate`; one that is malformed is dropped, as the standard says.
    init?(parent: String, state: String?) {
        let bytes = Array(parent.utf8)
        // Later versions may say more, behind another dash.
        guard bytes.count >= 55, [2, 35, 52].allSatisfy({ bytes[$0] == UInt8(ascii: "-") }),
            let version = Self.number(bytes[0..<2]), version != 0xFF,
            bytes.count == 55 || version > 0 && bytes[55] == UInt8(ascii: "-"),
            let high = Self.number(bytes[3..<19]), let low = Self.number(bytes[19..<35]), high | low != 0,
            let span = Self.number(bytes[36..<52]), span != 0,
            let flags = Self.number(bytes[53..<55])
        else { return nil }
        traceID = TraceID(high: high, low: low)
        spanID = span
        isSampled = flags & 1 == 1
        self.state = state.flatMap { Self.isValid(state: $0) ? $0 : nil } ?? ""
    }

    /// Lower-case hexadecimal digits only.
    private static func number(_ digits: ArraySlice<UInt8>) -> UInt64? {
        var number: UInt64 = 0
        for digit in digits {
            switch digit {
            case UInt8(ascii: "0")...UInt8(ascii: "9"): number = number << 4 | UInt64(digit - UInt8(ascii: "0"))
            case UInt8(ascii: "a")...UInt8(ascii: "f"): number = number << 4 | UInt64(digit - UInt8(ascii: "a") + 10)
            default: return nil
            }
        }
        return number
    }

    private static func hex(_ number: UInt64) -> String {
        let digits = String(number, radix: 16)
        return String(repeating: "0", count: 16 - digits.utf8.count) + digits
    }

    /// At most 32 members `key=value`, and none twice.
    private static func isValid(state: String) -> Bool {
        guard state.utf8.count <= 8192 else { return false }
        var keys: Set<Substring> = []
        for member in state.split(separator: ",") {
            let member = member.trimmingSpaces
            if member.isEmpty { continue }
            guard let mark = member.firstIndex(of: "="), isKey(member[..<mark]),
                isValue(member[member.index(after: mark)...]), keys.insert(member[..<mark]).inserted
            else { return false }
        }
        return keys.count <= 32
    }

    private static func isKey(_ key: Substring) -> Bool {
        guard let first = key.utf8.first, key.utf8.count <= 256 else { return false }
        let isLetter = { (byte: UInt8) in (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(byte) }
        let isDigit = { (byte: UInt8) in (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte) }
        return (isLetter(first) || isDigit(first))
            && key.utf8.allSatisfy { isLetter($0) || isDigit($0) || "_-*/@".utf8.contains($0) }
    }

    /// Printable ASCII but `,` and `=`.
    private static func isValue(_ value: Substring) -> Bool {
        !value.isEmpty && value.utf8.count <= 256
            && value.utf8.allSatisfy { (0x20...0x7E).contains($0) && $0 != UInt8(ascii: "=") }
    }
}

extension Substring {
    fileprivate var trimmingSpaces: Substring {
        let start = drop { $0 == " " || $0 == "\t" }
        guard let end = start.lastIndex(where: { $0 != " " && $0 != "\t" }) else { return "" }
        return start[...end]
    }
}
