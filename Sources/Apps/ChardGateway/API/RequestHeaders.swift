/// The `Prefer` header (RFC 7240). A preference that is not understood is ignored, as the RFC requires.
enum Preference {
    static func wait(in headers: [String]) -> Duration? {
        for preference in headers.flatMap({ $0.split(separator: ",") }) {
            let parts = preference.prefix { $0 != ";" }.filter { $0 != " " && $0 != "\t" && $0 != "\"" }
                .split(separator: "=", maxSplits: 1)
            guard parts.count == 2, parts[0].lowercased() == "wait" else { continue }
            guard parts[1].utf8.allSatisfy({ 48...57 ~= $0 }) else { return nil }
            let seconds = min(Int(parts[1]) ?? .max, 1_000_000)
            return seconds > 0 ? .seconds(seconds) : nil
        }
        return nil
    }
}

/// The `traceparent` header (https://www.w3.org/TR/trace-context/).
enum TraceParent {
    static func isValid(_ text: String) -> Bool {
        let parts = text.utf8.split(separator: UInt8(ascii: "-"), omittingEmptySubsequences: false)
        return parts.map(\.count) == [2, 32, 16, 2] && !text.hasPrefix("ff")
            && parts.joined().allSatisfy { 48...57 ~= $0 || 97...102 ~= $0 }
            && parts[1...2].allSatisfy { $0.contains { $0 != UInt8(ascii: "0") } }
    }
}
