import CeleryProtocol

/// One value of a result, in PostgreSQL's text format.
struct SQLValue {
    /// How a column's text is converted.
    private enum Kind {
        case bool, bytes, integer, float, numeric, json, string
    }

    /// The scalar types, by their object IDs in `pg_type.dat`.
    private static let scalars: [UInt32: Kind] = [
        16: .bool,  // bool
        17: .bytes,  // bytea
        20: .integer,  // int8
        21: .integer,  // int2
        23: .integer,  // int4
        25: .string,  // text
        26: .integer,  // oid
        114: .json,  // json
        700: .float,  // float4
        701: .float,  // float8
        1043: .string,  // varchar
        1700: .numeric,  // numeric
        3802: .json,  // jsonb
    ]

    /// The kinds of the elements of array types, by the arrays' object IDs.
    private static let arrays: [UInt32: Kind] = [
        199: .json,  // json[]
        1000: .bool,  // bool[]
        1001: .bytes,  // bytea[]
        1005: .integer,  // int2[]
        1007: .integer,  // int4[]
        1016: .integer,  // int8[]
        1021: .float,  // float4[]
        1022: .float,  // float8[]
        1231: .numeric,  // numeric[]
        3807: .json,  // jsonb[]
    ]

    private static let limits = DecodingLimits().exact

    /// The value's text, or nil for NULL.
    let text: String?
    /// The object ID of the column's type.
    let type: UInt32

    /// Decodes the value. A column of any type can be decoded as a `String`.
    func decoded<Value: Decodable>(as target: Value.Type) throws -> Value {
        if Value.self == String.self || Value.self == String?.self, let text, let value = text as? Value {
            return value
        }

        let decoder = CeleryDecoder(limits: Self.limits)
        // A numeric, such as a sum, is a `Decimal` only for a type that asks for one.
        let kind = Self.scalars[type] ?? Self.arrays[type]
        if kind == .numeric, let exact = try? decoder.decode(target, from: value(keepsDecimals: true)) {
            return exact
        }
        return try decoder.decode(target, from: value(keepsDecimals: false))
    }

    private func value(keepsDecimals: Bool) throws -> CeleryValue {
        guard let text else { return .null }
        if let kind = Self.scalars[type] { return try Self.value(text, as: kind, keepsDecimals: keepsDecimals) }

        // Arrays of other types, such as enums, have no fixed ID, so only their text shows that they are arrays.
        guard text.utf8.first == UInt8(ascii: "{") else { return .string(text) }
        var rest = text.utf8[...]
        let elementKind = Self.arrays[type] ?? .string
        return try Self.readArray(&rest) { try Self.value($0, as: elementKind, keepsDecimals: keepsDecimals) }
    }

    private static func value(_ text: String, as kind: Kind, keepsDecimals: Bool) throws -> CeleryValue {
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

    /// Decodes the hexadecimal digits of a `bytea`, which follow its prefix `\x`.
    private static func bytes(hex: Substring.UTF8View) -> [UInt8] {
        let digits = hex.map { character -> UInt8 in
            character <= UInt8(ascii: "9") ? character & 0xF : (character & 0xF) + 9
        }
        return stride(from: 1, to: digits.count, by: 2).map { digits[$0 - 1] << 4 | digits[$0] }
    }

    /// Reads `{…}` from the start of `rest` (PostgreSQL manual, §8.15.6).
    private static func readArray(
        _ rest: inout Substring.UTF8View,
        element: (String) throws -> CeleryValue
    ) rethrows -> CeleryValue {
        var elements: [CeleryValue] = []
        // Each iteration first takes the opening brace, a comma or the closing brace.
        while let separator = rest.popFirst(), separator != UInt8(ascii: "}") {
            switch rest.first {
            case UInt8(ascii: "}"): continue
            case UInt8(ascii: "{"): elements.append(try readArray(&rest, element: element))
            case UInt8(ascii: "\""): elements.append(try element(readQuoted(&rest)))
            default:
                let word = rest.prefix { $0 != UInt8(ascii: ",") && $0 != UInt8(ascii: "}") }
                rest = rest[word.endIndex...]
                let text = String(decoding: word, as: UTF8.self)
                elements.append(text == "NULL" ? .null : try element(text))
            }
        }
        return .array(elements)
    }

    /// Reads an array element in double quotes from the start of `rest`, and removes its escapes.
    private static func readQuoted(_ rest: inout Substring.UTF8View) -> String {
        var bytes: [UInt8] = []
        rest.removeFirst()
        while let byte = rest.popFirst(), byte != UInt8(ascii: "\"") {
            if byte == UInt8(ascii: "\\"), let escaped = rest.popFirst() {
                bytes.append(escaped)
            } else {
                bytes.append(byte)
            }
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}
