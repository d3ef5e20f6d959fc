/// A string that compares by its bytes, as the stores do. `String` treats `é` and `e` with a combining accent as equal.
package struct ExactString: Sendable, Hashable, ExpressibleByStringLiteral {
    package let text: String

    package init(_ text: String) { self.text = text }
    package init(stringLiteral text: String) { self.text = text }

    package static func == (left: Self, right: Self) -> Bool { left.text.utf8.elementsEqual(right.text.utf8) }

    /// Equal bytes are also equal strings.
    package func hash(into hasher: inout Hasher) { hasher.combine(text) }
}
