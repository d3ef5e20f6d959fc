import ChardIO
import ChardMonitorModel
import Foundation
import OrderedCollections

/// A workflow as SVG: `{{{drawing}}}` in a template. Everything foreign in it is escaped here.
struct GraphDrawing {
    /// The size of a node whose name is short.
    static let nodeWidth = 190.0
    static let nodeHeight = 46.0

    let graph: WorkflowGraph
    let layout: GraphLayout
    let prefix: String
    /// A task's state in words.
    let state: (TaskRecord) -> String

    private typealias Size = (width: Double, height: Double)

    var svg: String {
        let size = graph.nodeSize(width: Self.nodeWidth, height: Self.nodeHeight)
        let (width, height) = (layout.width + 2 * GraphLayout.margin, layout.height + 2 * GraphLayout.margin)
        var svg = """
            <svg viewBox="0 0 \(Self.text(width)) \(Self.text(height))" width="\(Self.text(width))" \
            height="\(Self.text(height))" role="group" aria-labelledby="graph-title graph-desc">\
            <title id="graph-title">The workflow's tasks</title>\
            <desc id="graph-desc">\(Format.number(graph.nodes.count, "node")), also listed in the timeline.</desc>\
            \(GraphLayout.arrow)
            """
        for members in graph.groups.values { svg += groupBox(members, size) }
        svg += layout.paths
        for node in graph.nodes { svg += box(node, size) }
        return svg + "</svg>"
    }

    private func groupBox(_ members: [String], _ size: Size) -> String {
        let places = members.compactMap { layout.nodes[$0] }
        guard let left = places.map(\.x).min(), let right = places.map(\.x).max(), let top = places.map(\.y).min(),
            let bottom = places.map(\.y).max()
        else { return "" }
        let (x, y) = (left - size.width / 2 - 7 + GraphLayout.margin, top - size.height / 2 - 7 + GraphLayout.margin)
        let (width, height) = (right - left + size.width + 14, bottom - top + size.height + 14)
        return """
            <rect class="group-box" x="\(Self.text(x))" y="\(Self.text(y))" width="\(Self.text(width))" \
            height="\(Self.text(height))" rx="10"><title>A group</title></rect>
            """
    }

    private func box(_ node: WorkflowGraph.Node, _ size: Size) -> String {
        guard let middle = layout.nodes[node.key] else { return "" }
        let x = middle.x - size.width / 2 + GraphLayout.margin
        let y = middle.y - size.height / 2 + GraphLayout.margin
        let label = Escape.html("\(node.name), \(words(node))")
        let style = node.task.map { Format.stateClass($0.drawnState) } ?? Self.gravest(node.states)
        let content = """
            <rect class="node-box" x="\(Self.text(x))" y="\(Self.text(y))" width="\(Self.text(size.width))" \
            height="\(Self.text(size.height))" rx="7"/>\(bar(node, x, y, size))\(node.label.svg(x: x + 14, y: y + 19))\
            <text class="sub" x="\(Self.text(x + 14))" y="\(Self.text(y + size.height - 11))">\(Escape.html(sub(node)))</text>
            """
        let link = Escape.html(prefix + target(node))
        return
            "<a href=\"\(link)\" aria-label=\"\(label)\" class=\"node \(style)\"><title>\(label)</title>\(content)</a>"
    }

    /// At the left: one colour, or as much of each as there are tasks in its state.
    private func bar(_ node: WorkflowGraph.Node, _ x: Double, _ y: Double, _ size: Size) -> String {
        let percent = (size.height - 10) / 100
        return WorkflowsPage.parts(node.states).map { part in
            let (from, share) = (Double(part.partX) ?? 0, Double(part.partWidth) ?? 0)
            return """
                <g class="\(part.partClass)"><rect class="bar" x="\(Self.text(x + 1))" \
                y="\(Self.text(y + 5 + from * percent))" width="5" height="\(Self.text(share * percent))" rx="1"/></g>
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

    private static func gravest(_ states: [String: Int]) -> String {
        let order = ["FAILURE", "STARTED", "RETRY", "RECEIVED", "PENDING", "REVOKED", "REJECTED", "SUCCESS"]
        return Format.stateClass(order.first { states[$0] != nil } ?? "")
    }

    private static func text(_ value: Double) -> String { GraphLayout.text(value) }
}
