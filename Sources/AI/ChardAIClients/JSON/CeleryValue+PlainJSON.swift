extension OrderedJSON {
    /// - Throws: `JSONInputError` unless the bytes are exactly one JSON value.
    package init(parsing bytes: [UInt8]) throws {
        var input = JSONInput(bytes)
        try self.init(reading: &input)
        input.skipSpace()
        guard input.position == bytes.count else { throw input.error("the end of the text") }
    }

    private init(reading input: inout JSONInput) throws {
        input.skipSpace()
        switch input.byte {
        case UInt8(ascii: "{"):
            var members: [Member] = []
            try input.object { name, input in members.append(Member(name, try Self(reading: &input))) }
            self = .object(members)
        case UInt8(ascii: "["):
            var items: [OrderedJSON] = []
            try input.array { items.append(try Self(reading: &$0)) }
            self = .array(items)
        default:
            switch try input.scalar() {
            case nil: self = .null
            case .bool(let flag)?: self = .bool(flag)
            case .int(let number)?: self = .integer(number)
            case .double(let number)?: self = .number(number)
            case .string(let text)?: self = .string(text)
            }
        }
    }

    /// Compact JSON text.
    package var bytes: [UInt8] {
        var output = JSONOutput()
        write(to: &output)
        return output.bytes
    }

    package var text: String { String(decoding: bytes, as: UTF8.self) }

    private func write(to output: inout JSONOutput) {
        switch self {
        case .null: output.raw("null")
        case .bool(let flag): output.value(flag)
        case .integer(let number): output.value(number)
        case .number(let number): output.value(number)
        case .string(let text): output.value(text)
        case .array(let items): output.array(items) { $1.write(to: &$0) }
        case .object(let members):
            output.raw("{")
            for (index, member) in members.enumerated() {
                if index > 0 { output.raw(",") }
                output.value(member.name)
                output.raw(":")
                member.value.write(to: &output)
            }
            output.raw("}")
        }
    }
}

/// Coded as one string of JSON text, because keyed containers do not keep the order.
extension OrderedJSON: Codable {
    package init(from decoder: any Decoder) throws { try self.init(parsing: Array(String(from: decoder).utf8)) }

    package func encode(to encoder: any Encoder) throws { try text.encode(to: encoder) }
}
