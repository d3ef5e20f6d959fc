import ChardIO

/// The untruncated name in a node of a graph. SVG does not wrap text, so this breaks it where monitor/names.js would.
struct GraphLabel {
    static let lineHeight = 15.0
    /// The maximum number of characters in a line.
    private static let maxLineLength = 40
    /// A generous average for the graph's font, because the server cannot measure text.
    private static let characterWidth = 7.0

    let lines: [Substring]

    init(_ name: String) {
        var lines: [Substring] = []
        var rest = name[...]
        while rest.count > Self.maxLineLength {
            let longest = rest.prefix(Self.maxLineLength)
            let separator = longest.lastIndex(of: ".") ?? longest.lastIndex { "_-@:/ ".contains($0) }
            let line = separator.map { longest[...$0] } ?? longest
            lines.append(line)
            rest = rest[line.endIndex...]
        }
        self.lines = lines + [rest]
    }

    var width: Double { Double(lines.map(\.count).max() ?? 0) * Self.characterWidth }

    /// What the lines after the first add to a node's height.
    var extraHeight: Double { Double(lines.count - 1) * Self.lineHeight }

    /// A size that fits every label. `width` and `height` are the smallest.
    static func nodeSize(for labels: [GraphLabel], width: Double, height: Double) -> (width: Double, height: Double) {
        let padding = 22.0
        let labelWidth = labels.map(\.width).max() ?? 0
        let extraHeight = labels.map(\.extraHeight).max() ?? 0
        return (max(width, labelWidth + padding), height + extraHeight)
    }

    /// - Parameter y: The baseline of the first line.
    func svg(x: Double, y: Double) -> String {
        let left = GraphLayout.text(x)
        let others = lines.dropFirst().map {
            "<tspan x=\"\(left)\" dy=\"\(Self.lineHeight)\">\(Escape.html(String($0)))</tspan>"
        }
        let first = Escape.html(String(lines[0]))
        return "<text x=\"\(left)\" y=\"\(GraphLayout.text(y))\">\(first)\(others.joined())</text>"
    }
}
