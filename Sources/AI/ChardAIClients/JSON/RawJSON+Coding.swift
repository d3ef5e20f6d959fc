extension JSONInput {
    /// Reads any value without converting its numbers.
    package mutating func raw() throws -> RawJSON {
        switch peek() {
        case UInt8(ascii: "{"):
            var members: [RawJSON.Member] = []
            try object { name, input in members.append(RawJSON.Member(name, try input.raw())) }
            return .object(members)
        case UInt8(ascii: "["):
            var elements: [RawJSON] = []
            try array { elements.append(try $0.raw()) }
            return .array(elements)
        case UInt8(ascii: "\""): return .string(ExactString(try string()))
        case UInt8(ascii: "t"), UInt8(ascii: "f"): return .bool(try bool())
        default:
            if null() { return .null }
            let start = position
            _ = try number()
            return .number(String(decoding: bytes[start..<position], as: UTF8.self))
        }
    }
}

extension JSONOutput {
    package init(_ json: RawJSON) {
        self.init()
        write(json)
    }

    /// Writes the value compactly, with its numbers spelled as they were read.
    package mutating func write(_ json: RawJSON) {
        switch json {
        case .null: raw("null")
        case .bool(let flag): value(flag)
        case .number(let text): append(text.utf8)
        case .string(let string): value(string.text)
        case .array(let elements): array(elements) { $0.write($1) }
        case .object(let members):
            raw("{")
            for (index, member) in members.enumerated() {
                if index > 0 { raw(",") }
                value(member.name.text)
                raw(":")
                write(member.value)
            }
            raw("}")
        }
    }
}
