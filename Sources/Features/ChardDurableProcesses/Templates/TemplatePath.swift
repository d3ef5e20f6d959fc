/// A reference in an expression: a name and the keys below it, as in `reserve.result.items.0`.
package struct TemplatePath: Sendable, Hashable, CustomStringConvertible {
    /// Names that no step can have. Language 2 also reserves `loop`.
    package static let roots: Set<String> = ["input", "process", "item", "index", "result"]

    package let root: String
    package let keys: [String]

    package init(root: String, keys: [String]) {
        self.root = root
        self.keys = keys
    }

    /// The path without its last key, if that can be null. `input` and `STEP` alone cannot.
    var container: TemplatePath? {
        let canRootBeNull = root == "item" || root == "result"
        guard keys.count > (canRootBeNull ? 0 : 1) else { return nil }
        return TemplatePath(root: root, keys: keys.dropLast())
    }

    /// Whether the text can follow a dot in a path.
    static func isKey(_ text: String) -> Bool { !text.isEmpty && text.unicodeScalars.allSatisfy(isKeyCharacter) }

    static func isKeyCharacter(_ scalar: Unicode.Scalar) -> Bool {
        scalar.properties.isAlphabetic || ("0"..."9").contains(scalar) || scalar == "_" || scalar == "-"
    }

    package var description: String {
        let selections = keys.map { Self.isKey($0) ? ".\($0)" : "['\($0)']" }
        return "{{\(root)\(selections.joined())}}"
    }
}
