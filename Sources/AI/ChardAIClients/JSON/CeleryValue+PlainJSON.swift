import CeleryProtocol
import OrderedCollections

/// JSON for model servers. `JSONParser` and `JSONWriter` do not fit: they follow kombu, which interprets `__type__`,
/// accepts NaN, and writes spaces and ASCII escapes. Cache keys, size limits and token budgets depend on these bytes.
extension CeleryValue {
    /// - Throws: `JSONInputError` unless the bytes are exactly one JSON value.
    package init(plainJSON bytes: [UInt8]) throws {
        var input = JSONInput(bytes)
        try self.init(reading: &input)
        try input.expectEnd()
    }

    private init(reading input: inout JSONInput) throws {
        switch input.peek() {
        case UInt8(ascii: "{"):
            var map = CeleryMap()
            try input.object { name, input in map[name] = try Self(reading: &input) }
            self = .map(map)
        case UInt8(ascii: "["):
            var items: [CeleryValue] = []
            try input.array { items.append(try Self(reading: &$0)) }
            self = .array(items)
        default: self = try input.scalar()?.celeryValue ?? .null
        }
    }

    /// Compact UTF-8. A value that JSON has no type for is written as `null`.
    package var plainJSON: [UInt8] {
        var output = JSONOutput()
        write(to: &output)
        return output.bytes
    }

    var plainJSONText: String { String(decoding: plainJSON, as: UTF8.self) }

    private func write(to output: inout JSONOutput) {
        switch self {
        case .bool(let flag): output.value(flag)
        case .int(let number): output.value(number)
        case .double(let number): output.value(number)
        case .string(let text): output.value(text)
        case .array(let items): output.array(items) { $1.write(to: &$0) }
        case .map(let map):
            output.raw("{")
            for (index, member) in map.enumerated() {
                if index > 0 { output.raw(",") }
                output.value(member.key)
                output.raw(":")
                member.value.write(to: &output)
            }
            output.raw("}")
        default: output.raw("null")
        }
    }
}

extension MetadataValue {
    package var celeryValue: CeleryValue {
        switch self {
        case .string(let text): .string(text)
        case .int(let number): .int(number)
        case .double(let number): .double(number)
        case .bool(let flag): .bool(flag)
        }
    }
}
