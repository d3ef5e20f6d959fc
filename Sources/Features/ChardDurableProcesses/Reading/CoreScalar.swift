import CeleryProtocol
import Yams

/// Scalars by YAML 1.2's core schema (https://yaml.org/spec/1.2.2/#103-core-schema).
///
/// `NO`, `on`, `12:30` and `2026-03-01` are strings. A number that YAML 1.1 reads differently is rejected.
enum CoreScalar {
    /// The value of a scalar, by its tag if it has one.
    static func value(_ scalar: Node.Scalar) throws(TemplateError) -> CeleryValue {
        let text = scalar.string
        let tag = scalar.tag.rawValue
        if tag.isEmpty { return scalar.style == .plain ? try plain(text) : .string(text) }
        if tag.hasSuffix(":str") { return .string(text) }
        if tag.hasSuffix(":timestamp") || tag.hasSuffix(":binary") {
            do { return try CeleryValue(yaml: .scalar(scalar)) } catch { throw TemplateError("\(error)") }
        }

        let value = try plain(text)
        switch (tag.split(separator: ":").last, value) {
        case ("null", .null), ("bool", .bool), ("int", .int), ("int", .bigInt), ("float", .double): return value
        case ("float", .int(let number)): return .double(Double(number))
        default: throw TemplateError("\(text.prefix(40)) does not match its YAML tag; remove the tag")
        }
    }

    /// The value of a scalar without quotes.
    private static func plain(_ text: String) throws(TemplateError) -> CeleryValue {
        switch text {
        case "": throw TemplateError("a value is missing; write null if you mean it, and put a space after each colon")
        case "null", "Null", "NULL", "~": .null
        case "true", "True", "TRUE": true
        case "false", "False", "FALSE": false
        case ".inf", ".Inf", ".INF", "+.inf", "+.Inf", "+.INF": .double(.infinity)
        case "-.inf", "-.Inf", "-.INF": .double(-.infinity)
        case ".nan", ".NaN", ".NAN": .double(.nan)
        default: try number(text) ?? .string(text)
        }
    }

    /// The number that a scalar without quotes is, or nil if it is a string.
    private static func number(_ text: String) throws(TemplateError) -> CeleryValue? {
        let withoutUnderscores = text.filter { $0 != "_" }
        let hasSign = withoutUnderscores.hasPrefix("-") || withoutUnderscores.hasPrefix("+")
        let unsigned = withoutUnderscores.dropFirst(hasSign ? 1 : 0)
        guard !text.hasPrefix("_"), let first = unsigned.first, "0123456789.".contains(first) else { return .none }

        for (prefix, radix) in [("0x", 16), ("0o", 8), ("0b", 2)] where unsigned.hasPrefix(prefix) {
            return try integer(text, unsigned: unsigned, radix: radix)
        }

        guard unsigned.allSatisfy({ "0123456789.eE+-".contains($0) }), let number = Double(withoutUnderscores) else {
            return .none
        }
        let whole = unsigned.prefix(while: \.isNumber)
        let hasLeadingZero = whole.count > 1 && first == "0"
        guard withoutUnderscores == text, !hasLeadingZero else { throw ambiguous(text) }
        if whole == unsigned { return Int(text).map(CeleryValue.int) ?? .bigInt(text.filter { $0 != "+" }) }
        guard number.isFinite else { throw ambiguous(text) }
        return .double(number)
    }

    /// The integer that a scalar with a prefix such as `0x` is, or nil if it has other characters than digits.
    ///
    /// - Parameter unsigned: The text without its sign and its underscores.
    private static func integer(_ text: String, unsigned: Substring, radix: Int) throws(TemplateError) -> CeleryValue? {
        let digits = unsigned.dropFirst("0x".count)
        let hasOnlyDigits = digits.allSatisfy { character in
            guard let value = character.hexDigitValue else { return false }
            return value < radix
        }
        guard !digits.isEmpty, hasOnlyDigits else { return .none }

        // YAML 1.2 has no binary numbers, and allows neither signs nor underscores after a prefix.
        guard radix != 2, unsigned == text, let number = Int(digits, radix: radix) else { throw ambiguous(text) }
        return .int(number)
    }

    private static func ambiguous(_ text: String) -> TemplateError {
        TemplateError(
            "\(text.prefix(40)) is ambiguous in YAML; put it in quotes for a string, or write a plain decimal number"
        )
    }
}
