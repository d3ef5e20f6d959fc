import CeleryProtocol

/// One value of a result, in PostgreSQL's text format.
struct SQLValue {
    private enum Kind {
        case bool, bytes, integer, float, numeric, json, string
    }

    /// By the object IDs in `pg_type.dat`.
    private static let scalars: [UInt32: Kind] = [
        16: .bool, 17: .bytes, 20: .integer, 21: .integer, 23: .integer, 26: .integer, 700: .float, 701: .float,
        1700: .numeric, 114: .json, 3802: .json, 25: .string, 1043: .string,
    ]
    private static let arrays: [UInt32: Kind] = [
        1000: .bool, 1001: .bytes, 1016: .integer, 1005: .integer, 1007: .integer, 1021: .float, 1022: .float,
        1231: .numeric, 199: .json, 3807: .json,
    ]
    private static let limits = DecodingLimits().exact

    /// Nil for NULL.
    let text: String?
    let type: UInt32

    /// Any column decodes as a `String`.
    func decoded<Value: Decodable>(as target: Value.Type) throws -> Value {
        if Value.self == String.self || Value.self == String?.self, let text, let value = text as? Value {
            return value
        }
        let decoder = CeleryDecoder(limits: Self.limits)
        // A numeric, such as a sum, is a `Decimal` only for a type that asks for one.
        if Self.scalars[type] ?? Self.arrays[type] == .numeric,
            let exact = try? decoder.decode(target, from: value(keepsDecimals: true))
        {
            return exact
        }
        return try decoder.decode(target, from: value(keepsDecimals: false))
    }

    private func value(keepsDecimals: Bool) throws -> CeleryValue {
        guard let text else { return .null }
        if let kind = Self.scalars[type] { return try Self.value(text, kind, keepsDecimals) }
        // Arrays of other types, such as enums, have no fixed ID.
        guard text.utf8.first == UInt8(ascii: "{") else { return .string(text) }
        var rest = text.utf8[...]
        return try Self.array(&rest) { try Self.value($0, Self.arrays[type] ?? .string, keepsDecimals) }
    }

    private static func value(_ text: String, _ kind: Kind, _ keepsDecimals: Bool) throws -> CeleryValue {
        switch kind {
        case .string: .string(text)
        case .bool: .bool(text == "t")
        case .bytes: .bytes(bytes(hex: text.utf8.dropFirst(2)))
        case .json: try CeleryDecoder(limits: limits).decode(CeleryValue.self, json: Array(text.utf8))
        case .numeric where keepsDecimals: .decimal(text)
        case .integer, .numeric: Int(text).map(CeleryValue.int) ?? Double(text).map(CeleryValue.double) ?? .string(text)
        case .float: Double(text).map(CeleryValue.double) ?? .string(text)
        }
    }

    private static func bytes(hex: Substring.UTF8View) -> [UInt8] {
        let digits = hex.map { $0 <= UInt8(ascii: "9") ? $0 & 0xF : ($0 & 0xF) + 9 }
        return stride(from: 1, to: digits.count, by: 2).map { digits[$0 - 1] << 4 | digits[$0] }
    }

    /// Reads `{…}` from the start of `rest` (PostgreSQL manual, §8.15.6).
    private static func array(
        _ rest: inout Substring.UTF8View,
        _ element: (String) throws -> CeleryValue
    ) rethrows -> CeleryValue {
        var elements: [CeleryValue] = []
        // Each turn first takes the opening brace, a comma or the closing brace.
        while let separator = rest.popFirst(), separator != UInt8(ascii: "}") {
            switch rest.first {
            case UInt8(ascii: "}"): continue
            case UInt8(ascii: "{"): elements.append(try array(&rest, element))
            case UInt8(ascii: "\""): elements.append(try element(quoted(&rest)))
            default:
                let word = rest.prefix { $0 != UInt8(ascii: ",") && $0 != UInt8(ascii: "}") }
                rest = rest[word.endIndex...]
                let text = String(decoding: word, as: UTF8.self)
                elements.append(text == "NULL" ? .null : try element(text))
            }
        }
        return .array(elements)
    }

    private static func quoted(_ rest: inout Substring.UTF8View) -> String {
        var bytes: [UInt8] = []
        rest.removeFirst()
        while let byte = rest.popFirst(), byte != UInt8(ascii: "\"") {
            bytes.append(byte == UInt8(ascii: "\\") ? rest.popFirst() ?? byte : byte)
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}
