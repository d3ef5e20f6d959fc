import Foundation
import Testing

/// A part of a rendered page. The templates close every element and quote every attribute, so no parser is needed.
struct HTML: CustomStringConvertible {
    let description: String

    init(_ source: String) { description = source }

    /// What a reader sees, with single spaces.
    var text: String {
        let inline = "</?(a|b|code|em|i|small|span|strong|time)\\b[^>]*>"
        let plain = description.replacingOccurrences(of: inline, with: "", options: .regularExpression)
            .replacingOccurrences(of: "<[^>]*>", with: " ", options: .regularExpression)
        return Self.unescaped(plain).split(whereSeparator: \.isWhitespace).joined(separator: " ")
    }

    /// The elements with this tag whose source contains `part`. They must not contain elements with the same tag.
    func all(_ tag: String, with part: String = "") -> [HTML] {
        var found = [HTML]()
        var start = description.startIndex
        let pattern = "(?s)<\(tag)[ >].*?</\(tag)>"
        while let range = description.range(
            of: pattern,
            options: .regularExpression,
            range: start..<description.endIndex
        ) {
            if part.isEmpty || description[range].contains(part) { found.append(HTML(String(description[range]))) }
            start = range.upperBound
        }
        return found
    }

    func first(_ tag: String, with part: String = "", at place: SourceLocation = #_sourceLocation) throws -> HTML {
        try #require(all(tag, with: part).first, "no <\(tag)> with “\(part)” in \(self)", sourceLocation: place)
    }

    func section(_ heading: String, at place: SourceLocation = #_sourceLocation) throws -> HTML {
        try first("section", with: "<h2>\(heading)</h2>", at: place)
    }

    /// The texts of the cells in the tables' bodies.
    var rows: [[String]] { all("tbody").flatMap { $0.all("tr") }.map { $0.all("td").map(\.text) } }

    /// The values of the figures at the top of a page, by their labels.
    var figures: [String: String] {
        let pairs = all("dl", with: "class=\"figures\"").flatMap { $0.all("div") }.map {
            ($0.all("dt").first?.text ?? "", $0.all("dd").first?.text ?? "")
        }
        return Dictionary(pairs) { first, _ in first }
    }

    /// Every value of an attribute, in the order of the page.
    func values(of attribute: String) -> [String] {
        description.components(separatedBy: " \(attribute)=\"").dropFirst().map {
            Self.unescaped(String($0.prefix { $0 != "\"" }))
        }
    }

    private static func unescaped(_ text: String) -> String {
        [("&lt;", "<"), ("&gt;", ">"), ("&quot;", "\""), ("&#39;", "'"), ("&amp;", "&")].reduce(text) {
            $0.replacingOccurrences(of: $1.0, with: $1.1)
        }
    }
}
