/// Reads the `Prefer` header (RFC 7240). A preference that is not understood is ignored, as the RFC requires.
enum Preference {
    /// Longer waits are cut to this many seconds, so that no later calculation overflows.
    private static let maxWaitSeconds = 1_000_000

    /// The time of the first `wait` preference, or nil unless it is a positive whole number of seconds.
    static func wait(in headers: [String]) -> Duration? {
        for preference in headers.flatMap({ $0.split(separator: ",") }) {
            let withoutParameters = preference.prefix { $0 != ";" }
            let unquoted = withoutParameters.filter { $0 != " " && $0 != "\t" && $0 != "\"" }
            let nameAndValue = unquoted.split(separator: "=", maxSplits: 1)
            guard nameAndValue.count == 2, nameAndValue[0].lowercased() == "wait" else { continue }

            let value = nameAndValue[1]
            guard value.utf8.allSatisfy({ UInt8(ascii: "0")...UInt8(ascii: "9") ~= $0 }) else { return nil }
            let seconds = min(Int(value) ?? .max, maxWaitSeconds)
            return seconds > 0 ? .seconds(seconds) : nil
        }
        return nil
    }
}
