import ChardMonitorModel
import Foundation
import OrderedCollections

/// A workflow as SVG: `{{{drawing}}}` in a template. Everything foreign in it is escaped here.
struct GraphDrawing {
    static let nodeWidth = 190.0
    static let nodeHeight = 46.0

    let graph: WorkflowGraph
    let layout: GraphLayout
    let prefix: String
    /// A task's state in words.
    let state: (TaskRecord) -> String

    var svg: String {
        let (width, height) = (layout.width + 2 * GraphLayout.margin, layout.height + 2 * GraphLayout.margin)
        var svg = """
            <svg viewBox="0 0 \(Self.text(width)) \(Self.text(height))" width="\(Self.text(width))" \
            height="\(Self.text(height))" role="group" aria-labelledby="graph-title graph-desc">\
            <title id="graph-title">The workflow's tasks</title>\
            <desc id="graph-desc">\(Format.number(graph.nodes.count, "node")), also listed in the timeline.</desc>\
            \(GraphLayout.arrow)
            """
        for members in graph.groups.values { svg += groupBox(members) }
        svg += layout.paths
        for node in graph.nodes { svg += box(node) }
        return svg + "</svg>"
    }

    private func groupBox(_ members: [String]) -> String {
        let places = members.compactMap { layout.nodes[$0] }
        guard let left = places.map(\.x).min(), let right = places.map(\.x).max(), let top = places.map(\.y).min(),
            let bottom = places.map(\.y).max()
        else { return "" }
        let (x, y) = (left - Self.nodeWidth / 2 - 7 + GraphLayout.margin, top - Self.nodeHeight / 2 - 7 + GraphLayout.margin)
        let (width, height) = (right - left + Self.nodeWidth + 14, bottom - top + Self.nodeHeight + 14)
        return """
            <rect class="group-box" x="\(Self.text(x))" y="\(Self.text(y))" width="\(Self.text(width))" \
            height="\(Self.text(height))" rx="10"><title>A group</title></rect>
            """
    }

    private func box(_ node: WorkflowGraph.Node) -> String {
        guard let middle = layout.nodes[node.key] else { return "" }
        let x = middle.x - Self.nodeWidth / 2 + GraphLayout.margin
        let y = middle.y - Self.nodeHeight / 2 + GraphLayout.margin
        let name = Self.shortName(node.name) + (node.count > 1 ? " ×\(Format.count(node.count))" : "")
        let label = Self.escape("\(node.name), \(words(node))")
        let style = node.task.map { Format.stateClass($0.drawnState) } ?? Self.gravest(node.states)
        let content = """
            <rect class="node-box" x="\(Self.text(x))" y="\(Self.text(y))" width="190" height="46" rx="7"/>\
            \(bar(node, x, y))<text x="\(Self.text(x + 14))" y="\(Self.text(y + 19))">\(Self.escape(name))</text>\
            <text class="sub" x="\(Self.text(x + 14))" y="\(Self.text(y + 35))">\(Self.escape(sub(node)))</text>
            """
        let link = Self.escape(prefix + target(node))
        return
            "<a href=\"\(link)\" aria-label=\"\(label)\" class=\"node \(style)\"><title>\(label)</title>\(content)</a>"
    }

    /// At the left: one colour, or as much of each as there are tasks in its state.
    private func bar(_ node: WorkflowGraph.Node, _ x: Double, _ y: Double) -> String {
        WorkflowsPage.parts(node.states).map { part in
            let (from, share) = (Double(part.partX) ?? 0, Double(part.partWidth) ?? 0)
            return """
                <g class="\(part.partClass)"><rect class="bar" x="\(Self.text(x + 1))" \
                y="\(Self.text(y + 5 + from * 0.36))" width="5" height="\(Self.text(share * 0.36))" rx="1"/></g>
                """
        }.joined()
    }

    private func sub(_ node: WorkflowGraph.Node) -> String {
        Format.short(words(node) + (node.task?.runtime.map { " · \(Format.duration($0))" } ?? ""), 30)
    }

    private func words(_ node: WorkflowGraph.Node) -> String { node.task.map(state) ?? WorkflowsPage.counts(node.states) }

    private func target(_ node: WorkflowGraph.Node) -> String {
        if let task = node.task { return "/tasks/\(Format.path(task.id))" }
        return "/tasks?name=\(Format.query(node.name))&root=\(Format.query(graph.id))"
    }

    /// The end of a dotted name says more than its beginning.
    private static func shortName(_ name: String) -> String {
        name.count > 25 ? "…" + name.suffix(24) : name
    }

    private static func gravest(_ states: [String: Int]) -> String {
        let order = ["FAILURE", "STARTED", "RETRY", "RECEIVED", "PENDING", "REVOKED", "REJECTED", "SUCCESS"]
        return Format.stateClass(order.first { states[$0] != nil } ?? "")
    }

    private static func escape(_ text: String) -> String { Sparkline.escape(text) }

    private static func text(_ value: Double) -> String { GraphLayout.text(value) }
}
