import ChardDurableProcesses
import ChardIO
import ChardMonitorModel
import OrderedCollections
import ProcessEngine

/// The steps of a process as SVG, with their states and durations.
struct ProcessDrawing: Sendable {
    private let details: ProcessDetails
    private let now: Double
    /// The size of every node, which is large enough for the longest name.
    private let size: (width: Double, height: Double)

    init(_ details: ProcessDetails, now: Double) {
        self.details = details
        self.now = now
        let labels = details.definition.steps.map { GraphLabel($0.name) }
        size = GraphLabel.nodeSize(for: labels, width: 148, height: GraphDrawing.nodeHeight)
    }

    /// The graph in Graphviz's language. It contains only generated keys, never a name.
    var dot: String {
        let steps = details.definition.steps
        // Graphviz measures nodes in inches, of 72 points each.
        var text = "digraph p{rankdir=LR;nodesep=0.18;ranksep=0.4;node[shape=box,fixedsize=true,label=\"\","
        text += "width=\(size.width / 72),height=\(size.height / 72)];\n"
        for index in steps.indices { text += "n\(index);" }
        text += "\n"

        for (index, step) in steps.enumerated() {
            for predecessor in predecessors(of: step) {
                if let from = details.definition.place(of: predecessor) { text += "n\(from)->n\(index);\n" }
            }
            if let loopStart = step.loop?.from.flatMap(details.definition.place), loopStart != index {
                text += "n\(index)->n\(loopStart)[constraint=false];\n"
            }
        }
        return text + "}\n"
    }

    /// The steps from which an edge leads to this one. The first `finally` step follows the last of the other steps.
    private func predecessors(of step: StepDefinition) -> [String] {
        let definition = details.definition
        var names = step.after.filter { !isImplied($0, step) }
        if step.isFinally, !step.after.contains(where: { definition[$0]?.isFinally == true }) {
            let others = definition.steps.filter { !$0.isFinally }
            let followed = Set(others.flatMap(\.after))
            names = others.map(\.name).filter { !followed.contains($0) }
        }
        return names
    }

    /// Whether another step comes between the two, which makes an edge between them redundant.
    private func isImplied(_ before: String, _ step: StepDefinition) -> Bool {
        let following = details.definition.following([before])
        return step.after.contains { $0 != before && following.contains($0) }
    }

    func svg(_ layout: GraphLayout) -> String {
        let width = text(layout.width + 2 * GraphLayout.margin)
        let height = text(layout.height + 2 * GraphLayout.margin)
        var svg = """
            <svg viewBox="0 0 \(width) \(height)" width="\(width)" height="\(height)" role="group" \
            aria-labelledby="graph-title"><title id="graph-title">The steps of the process, also listed in the timeline</title>\
            \(GraphLayout.arrow)
            """
        svg += layout.paths
        for (index, step) in details.definition.steps.enumerated() {
            if let center = layout.nodes["n\(index)"] { svg += box(step, center) }
        }
        return svg + "</svg>"
    }

    private func box(_ step: StepDefinition, _ center: GraphLayout.Point) -> String {
        let job = details.state.steps[step.name]?.job ?? JobState()
        let x = center.x - size.width / 2 + GraphLayout.margin
        let y = center.y - size.height / 2 + GraphLayout.margin
        let caption = caption(of: step, job: job)
        let label = Escape.html("\(step.name), \(ProcessText.text(step)): \(caption)")
        return """
            <a href="?step=\(Format.query(step.name))#selected" aria-label="\(label)" class="node \(ProcessFormat.style(job.status))">\
            <title>\(label)</title>\
            <rect class="node-box" x="\(text(x))" y="\(text(y))" width="\(text(size.width))" height="\(text(size.height))" rx="7"/>\
            <rect class="bar" x="\(text(x + 1))" y="\(text(y + 5))" width="5" height="\(text(size.height - 12))" rx="1"/>\
            \(GraphLabel(step.name).svg(x: x + 14, y: y + 18))\
            <text class="sub" x="\(text(x + 14))" y="\(text(y + size.height - 12))">\(Escape.html(Format.short(caption, 22)))</text></a>
            """
    }

    /// The line below a step's name, with its state and duration.
    private func caption(of step: StepDefinition, job: JobState) -> String {
        if step.kind == "approval", job.status == .running { return ProcessFormat.needsApproval.stateText }
        let state = ProcessFormat.state(job.status).stateText
        guard let beganMilliseconds = job.began else { return state }

        let began = Double(beganMilliseconds) / 1000
        let ended = job.ended.map { Double($0) / 1000 } ?? now
        return "\(state) · \(Format.duration(max(0, ended - began)))"
    }

    private func text(_ value: Double) -> String { GraphLayout.text(value) }
}
