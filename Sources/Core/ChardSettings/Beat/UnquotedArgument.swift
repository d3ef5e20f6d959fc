import CeleryProtocol
import Yams

/// An argument without quotes that YAML 1.1 makes something else of than is written: the number 567 of the postcode 01067, 750
/// of 12:30, false of Norway.
///
/// What nobody means by a number stays text. Where both may be meant, it is sent as YAML has it, and `doubt` says so.
package struct UnquotedArgument {
    package var value: CeleryValue
    var doubt: String?

    /// Nil for what means what it says.
    package init?(_ scalar: Node.Scalar) {
        let text = scalar.string
        guard scalar.style == .plain, scalar.tag.rawValue.isEmpty, let plain = try? CeleryValue(yaml: .scalar(scalar))
        else {
            return nil
        }
        switch plain {
        case .bool(let flag):
            guard text.lowercased() != "\(flag)" else { return nil }
            // Norway and Ontario are written in capitals, switches are not.
            let isText = text == text.uppercased()
            value = isText ? .string(text) : plain
            doubt =
                isText
                ? "\(text) is sent as a string; write \(flag) for a boolean, or \"\(text)\" for a string"
                : "\(text) is sent as \(flag); write \(flag) for a boolean, or \"\(text)\" for a string"
        case .int, .bigInt, .double:
            guard !Self.isText(text) else {
                value = .string(text)
                return
            }
            let endsInZero = text.contains(".") && text.hasSuffix("0") && !text.hasSuffix(".0")
            guard endsInZero || text.contains("_") else { return nil }
            value = plain
            doubt = "\(text) is sent as the number \(PythonRepr.str(plain)); write \"\(text)\" for a string"
        default: return nil
        }
    }

    /// Phone numbers, postcodes and times: a plus sign, a zero in front, a colon.
    private static func isText(_ text: String) -> Bool {
        let digits = text.drop { $0 == "-" }
        let second = digits.dropFirst().first
        return digits.hasPrefix("+") || digits.contains(":") || digits.hasPrefix("0") && second?.isNumber == true
    }
}
