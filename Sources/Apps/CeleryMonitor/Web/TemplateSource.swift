import Foundation

/// Joins a template's lines, so that templates can be indented without making pages larger.
///
/// A line break next to a block tag is dropped. Any other becomes one space, as in a browser. Mustache would otherwise
/// also indent the values inside a partial, which would change a traceback in `<pre>`.
///
/// It searches bytes, because Foundation's string searches are slow, and every start reads all templates.
enum TemplateSource {
    private static let blockTags = Set(
        """
        article aside body caption circle datalist dd details dialog div dl dt fieldset figcaption figure footer form g \
        h1 h2 h3 h4 head header hr html legend li line link main meta nav ol optgroup option p path pre rect script \
        section summary table tbody td tfoot th thead title tr ul
        """.split(separator: " ")
    )

    /// Returns the template without its indentation, and with line breaks only inside `<pre>` and `<textarea>`.
    static func joined(_ source: String) -> String {
        var output = ""
        var isVerbatim = false
        var followsSectionLine = false
        for bytes in source.utf8.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false) {
            let line = bytes.last == UInt8(ascii: "\r") ? bytes.dropLast() : bytes
            if isVerbatim {
                output += "\n" + Substring(line)
            } else if let first = line.firstIndex(where: isVisible), let last = line.lastIndex(where: isVisible) {
                let trimmed = Substring(line[first...last])
                let markup = droppingLeadingSections(trimmed)
                let isTight = output.isEmpty || followsSectionLine || startsWithBlock(markup) || endsWithBlock(output)
                output += (isTight ? "" : " ") + trimmed
                followsSectionLine = markup.isEmpty
            }
            isVerbatim = endsInVerbatimElement(line, beginsInOne: isVerbatim)
        }
        return output
    }

    /// Whether the end of a line is inside `<pre>` or `<textarea>`.
    private static func endsInVerbatimElement(_ line: Substring.UTF8View, beginsInOne: Bool) -> Bool {
        var isInside = beginsInOne
        for tag in line.split(separator: UInt8(ascii: "<"), omittingEmptySubsequences: false).dropFirst() {
            let text = Substring(tag)
            if text.hasPrefix("pre") || text.hasPrefix("textarea") { isInside = true }
            if text.hasPrefix("/pre>") || text.hasPrefix("/textarea>") { isInside = false }
        }
        return isInside
    }

    private static func isVisible(_ byte: UInt8) -> Bool { byte != UInt8(ascii: " ") && byte != UInt8(ascii: "\t") }

    /// Whether the text begins with a Mustache section tag or comment, which prints nothing itself.
    private static func startsWithSection(_ text: Substring) -> Bool {
        text.hasPrefix("{{#") || text.hasPrefix("{{/") || text.hasPrefix("{{^") || text.hasPrefix("{{!")
    }

    private static func droppingLeadingSections(_ text: Substring) -> Substring {
        var rest = text
        while startsWithSection(rest), let end = rest.range(of: "}}") { rest = rest[end.upperBound...] }
        return rest
    }

    private static func startsWithBlock(_ text: Substring) -> Bool {
        guard text.hasPrefix("<") else { return false }
        let name = text.dropFirst(text.hasPrefix("</") ? 2 : 1).prefix { $0.isLetter || $0.isNumber }
        return blockTags.contains(name)
    }

    /// Whether the text ends with a block tag, ignoring any section tags after it.
    private static func endsWithBlock(_ text: String) -> Bool {
        guard let start = text.utf8.lastIndex(of: UInt8(ascii: "<")), startsWithBlock(text[start...]) else {
            return false
        }
        var tag = text[start...]
        while tag.hasSuffix("}}"), let last = tag.range(of: "{{", options: .backwards)?.lowerBound,
            startsWithSection(tag[last...])
        {
            tag = tag[..<last]
        }
        return tag.hasSuffix(">")
    }
}
