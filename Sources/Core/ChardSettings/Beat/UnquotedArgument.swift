import CeleryProtocol
import Yams

/// An unquoted argument that YAML 1.1 converts unexpectedly: the postcode 01067 becomes 567, 12:30 becomes 750, and
/// Norway's NO becomes false.
///
/// A value that is clearly not a number stays a string. An ambiguous one is sent as YAML reads it, with a `warning`.
package struct UnquotedArgument {
    /// The value that is sent.
    package var value: CeleryValue
    var warning: String?

    /// Returns nil if the scalar is unambiguous.
    package init?(_ scalar: Node.Scalar) {
        let text = scalar.string
        guard scalar.style == .plain, scalar.tag.rawValue.isEmpty, let plain = try? CeleryValue(yaml: .scalar(scalar))
        else {
            return nil
        }
        switch plain {
        case .bool(let flag):
            guard text.lowercased() != "\(flag)" else { return nil }
            // NO (Norway) and ON (Ontario) are written in capitals, booleans are not.
            if text == text.uppercased() {
                value = .string(text)
                warning = "\(text) is sent as a string; write \(flag) for a boolean, or \"\(text)\" for a string"
            } else {
                value = plain
                warning = "\(text) is sent as \(flag); write \(flag) for a boolean, or \"\(text)\" for a string"
            }
        case .int, .bigInt, .double:
            guard !Self.isText(text) else {
                value = .string(text)
                return
            }
            let endsInZero = text.contains(".") && text.hasSuffix("0") && !text.hasSuffix(".0")
            guard endsInZero || text.contains("_") else { return nil }
            value = plain
            warning = "\(text) is sent as the number \(PythonRepr.str(plain)); write \"\(text)\" for a string"
        default: return nil
        }
    }

    /// Whether a number looks like a phone number, a postcode or a time: it has a plus sign, a leading zero or a colon.
    private static func isText(_ text: String) -> Bool {
        let digits = text.drop { $0 == "-" }
        let hasLeadingZero = digits.hasPrefix("0") && digits.dropFirst().first?.isNumber == true
        return digits.hasPrefix("+") || digits.contains(":") || hasLeadingZero
    }
}
