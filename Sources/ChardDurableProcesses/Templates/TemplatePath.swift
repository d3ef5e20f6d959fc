/// What stands between `{{` and `}}`: a name and the keys below it, as in `reserve.result.items.0`.
package struct TemplatePath: Sendable, Hashable, CustomStringConvertible {
    /// Names that are no steps.
    package static let roots: Set<String> = ["input", "process", "item", "index", "result"]

    package let root: String
    package let keys: [String]

    init(_ text: Substring) throws(TemplateError) {
        let words = text.split(separator: ".", omittingEmptySubsequences: false).map { String($0.trimmed) }
        guard let root = words.first, words.allSatisfy(Self.isKey), text.utf8.count <= 500 else {
            throw TemplateError(
                "{{\(text)}} is no path; write a step or input and what you want of it, as in {{input.order_id}}"
            )
        }
        self.root = root
        keys = Array(words.dropFirst())
    }

    private static func isKey(_ text: String) -> Bool {
        !text.isEmpty
            && text.unicodeScalars.allSatisfy {
                $0.properties.isAlphabetic || "0123456789_-".unicodeScalars.contains($0)
            }
    }

    package var description: String { "{{\(([root] + keys).joined(separator: "."))}}" }
}

/// Why a template or a condition can't be read, or has no value.
package struct TemplateError: Error, Sendable, Hashable, CustomStringConvertible {
    package var description: String

    package init(_ description: String) { self.description = description }
}

extension StringProtocol {
    /// Without the blanks around it.
    var trimmed: SubSequence {
        let isBlank = { (character: Character) in character.isWhitespace }
        let start = firstIndex { !isBlank($0) } ?? endIndex
        let end = lastIndex { !isBlank($0) }.map(index(after:)) ?? endIndex
        return start < end ? self[start..<end] : self[endIndex...]
    }
}
