import CeleryProtocol
import OrderedCollections

/// Templates in language 1, where `{{…}}` contains only a path.
extension Template {
    /// A part of a string: literal text, or a reference.
    package enum Piece: Sendable, Hashable {
        case text(String)
        case path(TemplatePath)
    }

    init(legacy value: CeleryValue) throws(TemplateError) { try self.init(value, parse: Self.parseLegacy) }

    private static func parseLegacy(_ text: String) throws(TemplateError) -> Template {
        var pieces: [Piece] = []
        var rest = text[...]
        while let start = rest.firstRange(of: "{{") {
            guard let end = rest[start.upperBound...].firstRange(of: "}}") else {
                throw TemplateError("\"\(text.prefix(80))\" has {{ without }}")
            }
            if start.lowerBound > rest.startIndex { pieces.append(.text(String(rest[..<start.lowerBound]))) }
            pieces.append(.path(try TemplatePath(rest[start.upperBound..<end.lowerBound].trimmed)))
            rest = rest[end.upperBound...]
        }

        if pieces.isEmpty { return .constant(.string(text)) }
        if !rest.isEmpty { pieces.append(.text(String(rest))) }
        if pieces.count == 1, case .path(let path) = pieces[0] { return .path(path) }
        return .text(pieces)
    }

    /// Joins the pieces of a string.
    ///
    /// A UUID has no hyphens here, because a compensation must build the same string as the step that ran before an
    /// upgrade.
    static func text(_ pieces: [Piece], _ lookup: Lookup) throws(TemplateError) -> String {
        var text = ""
        for piece in pieces {
            switch piece {
            case .text(let part): text += part
            case .path(let path):
                let value = try lookup(path)
                if case .uuid(let hex) = value {
                    text += hex
                } else {
                    text += value.interpolated
                }
            }
        }
        return text
    }
}

extension TemplatePath {
    /// Parses keys that are separated by dots.
    init(_ text: Substring) throws(TemplateError) {
        let words = text.split(separator: ".", omittingEmptySubsequences: false).map { String($0.trimmed) }
        guard let root = words.first, words.allSatisfy(Self.isKey), text.utf8.count <= 500 else {
            throw TemplateError("{{\(text)}} is not a valid path; write it like {{input.order_id}}")
        }
        self.init(root: root, keys: Array(words.dropFirst()))
    }
}

extension StringProtocol {
    /// The text without leading and trailing whitespace.
    var trimmed: SubSequence {
        guard let first = firstIndex(where: { !$0.isWhitespace }), let last = lastIndex(where: { !$0.isWhitespace })
        else { return self[endIndex...] }
        return self[first...last]
    }
}
