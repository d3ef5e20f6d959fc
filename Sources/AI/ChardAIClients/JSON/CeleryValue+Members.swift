import ChardHTTP

/// A JSON value whose objects keep the order of their members.
///
/// A model writes the properties of a schema in the order in which they are declared, so the order affects its answer.
package enum OrderedJSON: Sendable, Hashable {
    package struct Member: Sendable, Hashable {
        package var name: String
        package var value: OrderedJSON

        package init(_ name: String, _ value: OrderedJSON) {
            self.name = name
            self.value = value
        }
    }

    case null
    case bool(Bool)
    case integer(Int)
    case number(Double)
    case string(String)
    case array([OrderedJSON])
    case object([Member])

    /// The members of an object are sorted by name.
    package init(_ value: JSONValue) {
        switch value {
        case .null: self = .null
        case .bool(let flag): self = .bool(flag)
        case .integer(let number): self = .integer(number)
        case .number(let number): self = .number(number)
        case .string(let text): self = .string(text)
        case .array(let items): self = .array(items.map(Self.init))
        case .object(let members):
            self = .object(members.sorted { $0.key < $1.key }.map { Member($0.key, Self($0.value)) })
        }
    }

    package var string: String? { if case .string(let text) = self { text } else { nil } }
    package var integer: Int? { if case .integer(let number) = self { number } else { nil } }
    package var array: [OrderedJSON]? { if case .array(let items) = self { items } else { nil } }
    package var members: [Member]? { if case .object(let members) = self { members } else { nil } }

    /// A member of an object. A member that is `null` reads as nil, and assigning nil removes the member.
    package subscript(name: String) -> OrderedJSON? {
        get { members?.first { $0.name == name && $0.value != .null }?.value }
        set {
            guard var members else { return }
            members.removeAll { $0.name == name }
            if let newValue { members.append(Member(name, newValue)) }
            self = .object(members)
        }
    }

    /// False if it contains NaN or an infinity, which JSON cannot represent.
    package var isFinite: Bool {
        switch self {
        case .number(let number): number.isFinite
        case .array(let items): items.allSatisfy(\.isFinite)
        case .object(let members): members.allSatisfy(\.value.isFinite)
        default: true
        }
    }
}

extension OrderedJSON: ExpressibleByDictionaryLiteral, ExpressibleByStringLiteral {
    /// Members whose value is nil are left out.
    package init(dictionaryLiteral members: (String, OrderedJSON?)...) {
        self = .object(members.compactMap { name, value in value.map { Member(name, $0) } })
    }

    package init(stringLiteral text: String) { self = .string(text) }
}
