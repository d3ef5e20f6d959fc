/// A reference in an expression: a name and the keys below it, as in `reserve.result.items.0`.
package struct TemplatePath: Sendable, Hashable, CustomStringConvertible {
    /// Names that no step can have. Language 2 also reserves `loop`.
    package static let roots: Set<String> = ["input", "process", "item", "index", "result"]

    package let root: String
    package let keys: [String]

    package init(root: String, keys: [String]) { (self.root, self.keys) = (root, keys) }

    /// The path without its last key, if that can be null. `input` and `STEP` alone cannot.
    var container: TemplatePath? {
        keys.count > (root == "item" || root == "result" ? 0 : 1)
            ? TemplatePath(root: root, keys: keys.dropLast()) : nil
    }

    static func isKey(_ text: String) -> Bool { !text.isEmpty && text.unicodeScalars.allSatisfy(isKeyCharacter) }

    static func isKeyCharacter(_ scalar: Unicode.Scalar) -> Bool {
        scalar.properties.isAlphabetic || ("0"..."9").contains(scalar) || scalar == "_" || scalar == "-"
    }

    package var description: String { "{{\(root)\(keys.map { Self.isKey($0) ? ".\($0)" : "['\($0)']" }.joined())}}" }
}
