/// Validates the `traceparent` header (https://www.w3.org/TR/trace-context/) before it is copied into a task.
enum TraceParent {
    /// The number of hexadecimal digits of the version, the trace ID, the parent ID and the flags.
    private static let fieldLengths = [2, 32, 16, 2]

    static func isValid(_ text: String) -> Bool {
        let fields = text.utf8.split(separator: UInt8(ascii: "-"), omittingEmptySubsequences: false)
        guard fields.map(\.count) == fieldLengths, fields.joined().allSatisfy(isLowercaseHexDigit) else { return false }

        // The specification forbids the version ff, and IDs that consist only of zeros.
        let hasZeroID = fields[1...2].contains { id in id.allSatisfy { $0 == UInt8(ascii: "0") } }
        return !text.hasPrefix("ff") && !hasZeroID
    }

    private static func isLowercaseHexDigit(_ byte: UInt8) -> Bool {
        switch Unicode.Scalar(byte) {
        case "0"..."9", "a"..."f": true
        default: false
        }
    }
}
