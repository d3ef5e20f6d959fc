import Foundation

/// SVG that all graphs share.
extension GraphLayout {
    /// The space around a graph.
    static let margin = 14.0

    /// The head of an edge, for `marker-end`.
    static let arrow = """
        <defs><marker id="arrow" viewBox="0 0 8 8" refX="7" refY="4" markerWidth="7" markerHeight="7" \
        orient="auto"><path class="arrow" d="M0 0L8 4L0 8Z"/></marker></defs>
        """

    /// The edges as paths.
    var paths: String { edges.map { Self.path($0.points) }.joined() }

    /// Draws a spline from Graphviz: a starting point, and three points for each cubic Bézier curve.
    private static func path(_ points: [Point]) -> String {
        guard let first = points.first else { return "" }
        var commands = "M\(coordinates(first))"
        for start in stride(from: 1, to: points.count - 2, by: 3) {
            commands +=
                "C\(coordinates(points[start])) \(coordinates(points[start + 1])) \(coordinates(points[start + 2]))"
        }
        return "<path class=\"edge\" d=\"\(commands)\" marker-end=\"url(#arrow)\"/>"
    }

    private static func coordinates(_ point: Point) -> String { "\(text(point.x + margin)) \(text(point.y + margin))" }

    /// Formats a length with one decimal.
    static func text(_ value: Double) -> String { "\((value * 10).rounded() / 10)" }
}
