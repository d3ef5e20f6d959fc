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

    /// The members of an object. Empty for any other value.
    package var members: [Member] {
        guard case .object(let members) = self else { return [] }
        return members
    }

    /// The elements of an array. Empty for any other value.
    package var elements: [RawJSON] {
        guard case .array(let elements) = self else { return [] }
        return elements
    }

    package var string: String? {
        guard case .string(let string) = self else { return nil }
        return string.text
    }

    package var int: Int? {
        guard case .number(let text) = self else { return nil }
        return Int(text)
    }

    /// The value of a number that is written with a fraction or an exponent. Nil for an integer.
    package var double: Double? {
        guard case .number(let text) = self, text.utf8.contains(where: Self.marksFloatingPoint) else { return nil }
        return Double(text)
    }

    private static func marksFloatingPoint(_ byte: UInt8) -> Bool {
        byte == UInt8(ascii: ".") || byte == UInt8(ascii: "e") || byte == UInt8(ascii: "E")
    }

    /// A missing member reads as `null`, and assigning `null` removes the member.
    package subscript(name: String) -> RawJSON {
        get { members.first { $0.name == ExactString(name) }?.value ?? .null }
        set {
            let others = members.filter { $0.name != ExactString(name) }
            self = .object(newValue == .null ? others : others + [Member(name, newValue)])
        }
    }

    /// A copy without the members that are `null` or have one of these names, also in nested objects.
    package func pruned(of names: Set<String> = []) -> RawJSON {
        guard case .object(let members) = self else { return self }
        let kept = members.filter { $0.value != .null && !names.contains($0.name.text) }
        return .object(kept.map { Member($0.name.text, $0.value.pruned(of: names)) })
    }

    /// A copy in which every floating-point number has this spelling.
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
        self = .object(members.map(Member.init).filter { $0.value != .null })
    }

    package init(stringLiteral text: String) { self = .string(ExactString(text)) }
}
