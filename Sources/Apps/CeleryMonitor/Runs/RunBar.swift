import ChardMonitorModel

/// A rectangle of a timeline. Its position and width are percentages.
struct RunBar: Sendable, Hashable {
    var barKind: String
    var barX: String
    var barWidth: String
    var barTitle: String

    /// The smallest width that is visible.
    private static let minWidth = 0.7
    /// A row with more spans is merged into columns.
    private static let maxSeparateBars = 40
    private static let columns = 140

    init(_ kind: String, from: Double, to: Double, title: String) {
        let width = max(Self.minWidth, to - from)
        barKind = kind
        barTitle = title
        barX = Self.text(min(from, 100 - width))
        barWidth = Self.text(width)
    }

    static func text(_ percent: Double) -> String { "\((percent * 100).rounded() / 100)%" }

    /// Draws the spans of one row. The result has at most `columns` bars, however many spans there are.
    static func bars(_ spans: [RunSpan], on scale: TimeScale) -> [RunBar] {
        guard spans.count <= maxSeparateBars else { return merged(spans, scale) }
        return RunSpan.Kind.allCases.flatMap { kind in
            spans.filter { $0.kind == kind }.map { span in
                let title = "\(kind.rawValue): \(Format.duration(span.to - span.from))"
                return RunBar(
                    kind.rawValue,
                    from: scale.position(span.from),
                    to: scale.position(span.to),
                    title: "\(title), from \(Format.time(span.from).precise)"
                )
            }
        }
    }

    /// Gives each column the kind that covers all others in it, and draws one bar for each run of equal columns.
    private static func merged(_ spans: [RunSpan], _ scale: TimeScale) -> [RunBar] {
        let width = 100 / Double(columns)
        func column(_ time: Double) -> Int { min(columns - 1, Int(scale.position(time) / width)) }

        var shown = [RunSpan.Kind?](repeating: nil, count: columns)
        for kind in RunSpan.Kind.allCases {
            // How many spans start, less how many end, in each column.
            var changes = [Int](repeating: 0, count: columns + 1)
            for span in spans where span.kind == kind {
                changes[column(span.from)] += 1
                changes[column(span.to) + 1] -= 1
            }
            var open = 0
            for index in shown.indices {
                open += changes[index]
                if open > 0 { shown[index] = kind }
            }
        }

        var bars = [RunBar]()
        var first = 0
        for index in 1...columns where index == columns || shown[index] != shown[first] {
            if let kind = shown[first]?.rawValue {
                bars.append(RunBar(kind, from: Double(first) * width, to: Double(index) * width, title: kind))
            }
            first = index
        }
        return bars
    }
}
