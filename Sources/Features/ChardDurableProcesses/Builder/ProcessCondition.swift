import CeleryProtocol

/// A condition for a step or a loop, as in `amount > 1000 && note != nil`.
public struct ProcessCondition: Sendable {
    /// The condition as a definition writes it.
    let text: String

    init(_ text: String) { self.text = text }

    fileprivate init(_ left: String, _ comparison: String, _ right: some ProcessArgument) {
        text = "\(left) \(comparison) \(Self.text(right.processArgument))"
    }

    public static func && (left: ProcessCondition, right: ProcessCondition) -> ProcessCondition {
        ProcessCondition("(\(left.text)) and (\(right.text))")
    }

    public static func || (left: ProcessCondition, right: ProcessCondition) -> ProcessCondition {
        ProcessCondition("(\(left.text)) or (\(right.text))")
    }

    public static prefix func ! (condition: ProcessCondition) -> ProcessCondition {
        ProcessCondition("not (\(condition.text))")
    }

    /// A value as an operand of a condition. Strings in conditions have no escapes, so a string with both kinds of
    /// quotes is rejected when the definition is read.
    private static func text(_ value: CeleryValue) -> String {
        switch value {
        case .string(let text) where text.hasPrefix("{{") && text.hasSuffix("}}"): text
        case .string(let text): text.unicodeScalars.contains("'") ? "\"\(text)\"" : "'\(text)'"
        case .array(let items): "[\(items.map(Self.text).joined(separator: ", "))]"
        case .double(let number): Int(exactly: number).map(String.init) ?? "\(number)"
        default: String(decoding: JSONWriter.bytes(value), as: UTF8.self)
        }
    }
}

extension ProcessValue where Value: ProcessArgument {
    public static func == (left: Self, right: Value) -> ProcessCondition { .init("\(left)", "==", right) }
    public static func != (left: Self, right: Value) -> ProcessCondition { .init("\(left)", "!=", right) }
    public static func < (left: Self, right: Value) -> ProcessCondition { .init("\(left)", "<", right) }
    public static func <= (left: Self, right: Value) -> ProcessCondition { .init("\(left)", "<=", right) }
    public static func > (left: Self, right: Value) -> ProcessCondition { .init("\(left)", ">", right) }
    public static func >= (left: Self, right: Value) -> ProcessCondition { .init("\(left)", ">=", right) }

    public static func == (left: Self, right: Self) -> ProcessCondition { .init("\(left)", "==", right) }
    public static func != (left: Self, right: Self) -> ProcessCondition { .init("\(left)", "!=", right) }
    public static func < (left: Self, right: Self) -> ProcessCondition { .init("\(left)", "<", right) }
    public static func <= (left: Self, right: Self) -> ProcessCondition { .init("\(left)", "<=", right) }
    public static func > (left: Self, right: Self) -> ProcessCondition { .init("\(left)", ">", right) }
    public static func >= (left: Self, right: Self) -> ProcessCondition { .init("\(left)", ">=", right) }

    /// A condition that is true if the value is one of `values`.
    ///
    /// - Parameter values: The values to compare with, in any order.
    public func isIn(_ values: [Value]) -> ProcessCondition { .init("\(self)", "in", values) }
}
