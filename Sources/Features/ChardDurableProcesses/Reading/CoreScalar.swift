import CeleryProtocol
import Yams

/// Scalars by YAML 1.2's core schema (https://yaml.org/spec/1.2.2/#103-core-schema).
///
/// `NO`, `on`, `12:30` and `2026-03-01` are strings. A number that YAML 1.1 reads differently is rejected.
enum CoreScalar {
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

    private static func number(_ text: String) throws(TemplateError) -> CeleryValue? {
        let ambiguous = TemplateError(
            "\(text.prefix(40)) is ambiguous in YAML; put it in quotes for a string, or write a plain decimal number"
        )
        let plain = text.filter { $0 != "_" }
        let unsigned = plain.dropFirst(plain.hasPrefix("-") || plain.hasPrefix("+") ? 1 : 0)
        guard !text.hasPrefix("_"), let first = unsigned.first, "0123456789.".contains(first) else { return .none }
        for (prefix, radix) in [("0x", 16), ("0o", 8), ("0b", 2)] where unsigned.hasPrefix(prefix) {
            let digits = unsigned.dropFirst(2)
            guard !digits.isEmpty, digits.allSatisfy({ $0.hexDigitValue ?? radix < radix }) else { return .none }
            guard radix != 2, unsigned == text, let number = Int(digits, radix: radix) else { throw ambiguous }
            return .int(number)
        }
        guard unsigned.allSatisfy({ "0123456789.eE+-".contains($0) }), let number = Double(plain) else { return .none }
        let whole = unsigned.prefix(while: \.isNumber)
        guard plain == text, whole.count < 2 || first != "0" else { throw ambiguous }
        if whole == unsigned { return Int(text).map(CeleryValue.int) ?? .bigInt(text.filter { $0 != "+" }) }
        guard number.isFinite else { throw ambiguous }
        return .double(number)
    }
}
