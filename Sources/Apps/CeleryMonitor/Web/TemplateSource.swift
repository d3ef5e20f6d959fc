import Foundation

/// Joins a template's lines, so that templates can be indented without making pages larger.
///
/// A line break next to a block tag is dropped. Any other becomes one space, as in a browser. Mustache would otherwise
/// also indent the values inside a partial, which would change a traceback in `<pre>`.
enum TemplateSource {
    private static let blockTags = Set(
        """
        article aside body caption circle datalist dd details dialog div dl dt fieldset figcaption figure footer form g \
        h1 h2 h3 h4 head header hr html legend li line link main meta nav ol optgroup option p path pre rect script \
        section summary table tbody td tfoot th thead title tr ul
        """.split(separator: " ")
    )

    static func joined(_ source: String) -> String {
        var output = ""
        var isVerbatim = false
        var followsSectionLine = false
        for line in source.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline) {
            let trimmed = line.trimmingCharacters(in: .whitespaces)
            let markup = withoutSections(trimmed)
            if isVerbatim {
                output += "\n" + line
            } else if !trimmed.isEmpty {
                let isTight = output.isEmpty || followsSectionLine || startsWithBlock(markup) || endsWithBlock(output)
                output += (isTight ? "" : " ") + trimmed
                followsSectionLine = markup.isEmpty
            }
            for name in ["pre", "textarea"] {
                let opening = line.range(of: "<\(name)", options: .backwards)?.lowerBound
                let closing = line.range(of: "</\(name)>", options: .backwards)?.lowerBound
                if let last = [opening, closing].compactMap(\.self).max() { isVerbatim = last == opening }
            }
        }
        return output
    }

    /// Removes the tags that print nothing themselves: sections and comments.
    private static func withoutSections(_ text: String) -> String {
        guard text.contains("{{") else { return text }
        let parts = text.components(separatedBy: "{{")
        return parts.dropFirst().reduce(parts[0]) { result, part in
            guard let kind = part.first, "#^/!".contains(kind), let end = part.range(of: "}}") else {
                return result + "{{" + part
            }
            return result + part[end.upperBound...]
        }
    }

    private static func startsWithBlock(_ text: String) -> Bool {
        text.hasPrefix("<") && blockTags.contains(text.drop { "</".contains($0) }.prefix { $0.isLetter || $0.isNumber })
    }

    private static func endsWithBlock(_ text: String) -> Bool {
        guard let start = text.lastIndex(of: "<") else { return false }
        let tag = withoutSections(String(text[start...]))
        return tag.hasSuffix(">") && startsWithBlock(tag)
    }
}
