/// JSON as a store sent it. Numbers keep their text, and objects keep every member in its order.
package enum RawJSON: Sendable, Hashable {
    package struct Member: Sendable, Hashable {
        package var name: ExactString
        package var value: RawJSON

        package init(_ name: String, _ value: RawJSON) {
            self.name = ExactString(name)
            self.value = value
        }
    }

    case null
    case bool(Bool)
    case number(String)
    case string(ExactString)
    case array([RawJSON])
    case object([Member])

    package init(_ text: String) { self = .string(ExactString(text)) }
    package init(_ number: Int) { self = .number(String(number)) }

    /// The members of an object, otherwise none.
    package var members: [Member] { if case .object(let members) = self { members } else { [] } }
    /// The elements of an array, otherwise none.
    package var elements: [RawJSON] { if case .array(let elements) = self { elements } else { [] } }
    package var string: String? { if case .string(let string) = self { string.text } else { nil } }
    package var int: Int? { if case .number(let text) = self { Int(text) } else { nil } }

    /// A number that is written with a fraction or an exponent.
    package var double: Double? {
        guard case .number(let text) = self, text.utf8.contains(where: { $0 == 0x2E || $0 | 0x20 == 0x65 }) else {
            return nil
        }
        return Double(text)
    }

    /// A missing member reads as `null`, and assigning `null` removes the member.
    package subscript(name: String) -> RawJSON {
        get { members.first { $0.name == ExactString(name) }?.value ?? .null }
        set {
            let others = members.filter { $0.name != ExactString(name) }
            self = .object(newValue == .null ? others : others + [Member(name, newValue)])
        }
    }

    /// Without the members that are `null` or have one of these names, at every level of nested objects.
    package func pruned(of names: Set<String> = []) -> RawJSON {
        guard case .object(let members) = self else { return self }
        let kept = members.filter { $0.value != .null && !names.contains($0.name.text) }
        return .object(kept.map { Member($0.name.text, $0.value.pruned(of: names)) })
    }

    /// With every double written in this way.
    package func spelled(_ spelling: DoubleSpelling) -> RawJSON {
        switch self {
        case .array(let elements): .array(elements.map { $0.spelled(spelling) })
        case .object(let members): .object(members.map { Member($0.name.text, $0.value.spelled(spelling)) })
        default: double.map { .number(spelling.text(for: $0)) } ?? self
        }
    }
}

extension RawJSON: ExpressibleByDictionaryLiteral, ExpressibleByStringLiteral {
    /// Members that are `null` are left out.
    package init(dictionaryLiteral members: (String, RawJSON)...) {
        self = .object(members.filter { $0.1 != .null }.map { Member($0.0, $0.1) })
    }

    package init(stringLiteral text: String) { self = .string(ExactString(text)) }
}

extension JSONInput {
    package mutating func raw() throws -> RawJSON {
        skipSpace()
        switch byte {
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
