import CeleryProtocol
import ChardMonitorModel
import Foundation

/// Reads one parameter's field of the send form as the parameter's type. Text that cannot be converted without loss is
/// rejected.
///
/// A str, or a masked field without a type, is sent as typed. Other untyped fields are JSON, or else text.
struct FieldReader: Sendable {
    /// The Python types that a parameter's annotation can name.
    private enum Kind: String {
        case int, float, str, bool, list, dict

        var expected: String {
            switch self {
            case .int: "a whole number, such as 5"
            case .float: "a number, such as 1.5"
            case .str: "text, sent exactly as typed"
            case .bool: "true or false"
            case .list: "a JSON array, such as [1, \"a\"]"
            case .dict: "a JSON object, such as {\"a\": 1}"
            }
        }
    }

    private static let pythonConstants: [String: CeleryValue] = ["None": .null, "True": true, "False": false]
    private static let orNone = " | None"

    private let parameter: String
    /// The parameter's type, or nil if it is unknown.
    private let kind: Kind?
    private let acceptsNone: Bool

    init(_ parameter: String, of task: TaskDescription?, _ redaction: Redaction) {
        let type = task?.types[parameter] ?? ""
        self.parameter = parameter
        let declared = Kind(rawValue: type.replacing(Self.orNone, with: ""))
        // The user cannot see a masked field, and a password may consist of digits.
        kind = declared ?? (redaction.isSecret(parameter.utf8) ? .str : nil)
        acceptsNone = type.hasSuffix(Self.orNone)
    }

    /// A description of what the field accepts, or nil if the type is unknown.
    var expected: String? { kind.map { $0.expected + (acceptsNone ? ", or None" : "") } }

    /// Converts what the user has typed, or returns nil for an empty field. Errors never repeat a value, which may be
    /// secret.
    func value(_ typed: String) throws(PageError) -> CeleryValue? {
        let text = kind == .str ? typed : typed.trimmingCharacters(in: .whitespacesAndNewlines)
        if text.isEmpty { return nil }
        if kind == .str { return acceptsNone && text == "None" ? CeleryValue.null : .string(text) }

        let parsed = Self.pythonConstants[text] ?? (try? JSONParser.parse(Array(text.utf8)))
        guard let kind else { return try untyped(text, parsed: parsed) ?? .string(typed) }
        switch (kind, parsed) {
        case (_, .null?) where acceptsNone: return parsed
        case (.float, .int(let number)?): return Double(exactly: number).map(CeleryValue.double) ?? parsed
        case (.float, .double(let number)?) where number.isFinite: return parsed
        case (.int, .int?), (.int, .bigInt?), (.float, .bigInt?), (.bool, .bool?), (.list, .array?), (.dict, .map?):
            return parsed
        default: throw problem("must be \(expected ?? "").")
        }
    }

    /// Converts the text of a field without a type. Returns nil if it is to be sent as plain text.
    private func untyped(_ text: String, parsed: CeleryValue?) throws(PageError) -> CeleryValue? {
        if let parsed {
            let isExact =
                switch parsed {
                case .int(let number): "\(number)" == text
                case .double(let number): number.isFinite && JSONWriter.bytes(parsed) == Array(text.utf8)
                default: true
                }
            if isExact { return parsed }
            throw problem(
                "would change if it were sent as a number. Put it in quotes to send text, or write the number as "
                    + "Python prints it, such as 1.1 for 1.10."
            )
        }

        if text.count >= 2, text.hasPrefix("'"), text.hasSuffix("'") {
            return .string(String(text.dropFirst().dropLast()))
        }
        guard let first = text.first, "[{\"'".contains(first) else { return nil }
        throw problem("is not valid JSON. To send it as a string, put it in quotes.")
    }

    private func problem(_ text: String) -> PageError {
        .badRequest("The value of \(Format.short(parameter, 60)) \(text)")
    }
}
