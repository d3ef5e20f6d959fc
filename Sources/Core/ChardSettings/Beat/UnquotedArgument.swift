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
        let isUnquoted = scalar.style == .plain && scalar.tag.rawValue.isEmpty
        guard isUnquoted, let parsed = try? CeleryValue(yaml: .scalar(scalar)) else { return nil }

        switch parsed {
        case .bool(let flag): self.init(text, parsedAsBoolean: flag)
        case .int, .bigInt, .double: self.init(text, parsedAsNumber: parsed)
        default: return nil
        }
    }

    private init?(_ text: String, parsedAsBoolean flag: Bool) {
        guard text.lowercased() != "\(flag)" else { return nil }
        let advice = "write \(flag) for a boolean, or \"\(text)\" for a string"
        // NO (Norway) and ON (Ontario) are written in capitals, booleans are not.
        if text == text.uppercased() {
            value = .string(text)
            warning = "\(text) is sent as a string; \(advice)"
        } else {
            value = .bool(flag)
            warning = "\(text) is sent as \(flag); \(advice)"
        }
    }

    private init?(_ text: String, parsedAsNumber number: CeleryValue) {
        if Self.isText(text) {
            value = .string(text)
        } else if Self.losesCharacters(text) {
            value = number
            warning = "\(text) is sent as the number \(PythonRepr.str(number)); write \"\(text)\" for a string"
        } else {
            return nil
        }
    }

    /// Whether a number looks like a phone number, a postcode or a time: it has a plus sign, a leading zero or a colon.
    private static func isText(_ text: String) -> Bool {
        let digits = text.drop { $0 == "-" }
        let afterFirstDigit = digits.dropFirst().prefix(1)
        let hasLeadingZero = digits.hasPrefix("0") && afterFirstDigit.contains(where: \.isNumber)
        return digits.hasPrefix("+") || digits.contains(":") || hasLeadingZero
    }

    /// Whether reading the text as a number drops characters that may matter, as in the version 1.10 or in 2024_01.
    private static func losesCharacters(_ text: String) -> Bool {
        let endsInZero = text.contains(".") && text.hasSuffix("0") && !text.hasSuffix(".0")
        return endsInZero || text.contains("_")
    }
}
