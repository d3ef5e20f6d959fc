import CeleryProtocol
import ChardMonitorModel

/// What the pages of a task, a workflow and a durable process have in common: the partials `run-*.html`.
struct Run: Sendable {
    /// The list that it belongs to, and the run that it is a part of.
    var crumbs: [RunLink]
    var runID: String
    var runName: String
    /// For example `chord`.
    var runKind: String?
    /// The page of a task's name.
    var runNamePath: String?
    var runState: RunState
    /// As the API reports it.
    var apiState: String
    var runFacts: [RunFact]
    var timeline: RunTimeline
    var selection: RunSelection?
    var panels: [RunPanel]
    var related: [RunRelative] = []
    var graph: RunGraph?
}

struct RunLink: Sendable, Hashable {
    var linkText: String
    /// Below the prefix, or only a query.
    var linkPath: String

    init(_ text: String, _ path: String) { (linkText, linkPath) = (text, path) }
}

/// A labelled value, which can be a link.
struct RunFact: Sendable {
    var factLabel: String
    var factText: String
    var factPath: String?
    var factTime: FormattedTime?

    init?(_ label: String, _ text: String?, path: String? = nil) {
        guard let text else { return nil }
        factLabel = label
        factText = text
        factPath = path
    }

    init?(_ label: String, time: Double?) {
        guard let time = Format.time(time) else { return nil }
        factLabel = label
        factText = time.text
        factTime = time
    }

    static func worker(_ name: String?) -> RunFact? {
        RunFact("Worker", name, path: name.map { "/workers/\(Format.path($0))" })
    }

    static func queue(_ name: String?) -> RunFact? {
        RunFact("Queue", name, path: name.map { "/queues/\(Format.path($0))" })
    }
}

/// An input, a result or an error. The caller redacts it.
struct RunPanel: Sendable {
    var panelTitle: String
    var panelValues: KeyValues?
    /// The task that it is from, if that is not obvious.
    var panelSource: RunLink?
    var panelError: String?
    /// Shown if there are no values.
    var panelNote: String?

    /// nil if there are neither values nor a note.
    init?(_ title: String, _ values: KeyValues?, otherwise note: String? = nil) {
        guard values != nil || note != nil else { return nil }
        panelTitle = title
        panelValues = values
        panelNote = values == nil ? note : nil
    }

    init?(_ title: String, value: CeleryValue) { self.init(title, value.isNull ? nil : KeyValues(value: value)) }

    init?(error: String?) {
        guard let error, !error.isEmpty, error != "None" else { return nil }
        panelTitle = "Error"
        panelError = Format.short(error, 2000)
    }

    /// - Parameter name: Its real name, if `task.name` is a `shadow`.
    static func input(of task: TaskRecord, named name: String? = nil, _ redaction: Redaction) -> RunPanel? {
        let name = name ?? task.name
        // Its signature may have been unknown when it was stored.
        let args = redaction.arguments(repr: task.args, of: name)
        return RunPanel(
            "Input",
            KeyValues(args: args, kwargs: task.kwargs, parameters: redaction.parameters(of: name)),
            otherwise: task.args == nil && task.kwargs == nil ? "The arguments were not reported." : "No arguments."
        )
    }

    static func result(of task: TaskRecord) -> RunPanel? {
        RunPanel("Result", KeyValues(text: task.result), otherwise: task.result)
    }
}

/// The step that the reader has selected in the timeline.
struct RunSelection: Sendable {
    var selectedName: String
    var selectedState: RunState
    var selectedFacts: [RunFact]
    var selectedPanels: [RunPanel]
    var closeQuery: String

    /// - Parameter task: The task that the step ran, if the history has it.
    init(_ step: RunStep, task: TaskRecord?, facts: [RunFact?] = [], panels: [RunPanel?], view: RunView) {
        selectedName = step.name
        selectedState = step.state
        let target = step.target.flatMap { folder, id in
            RunFact(folder == "/tasks/" ? "Task" : "Process", id, path: folder + Format.path(id))
        }
        let times = [
            RunFact("Started", time: step.start),
            RunFact(step.omitsBroker ? "Waited, without the broker" : "Waited", Format.duration(step.waited)),
            RunFact("Ran", Format.duration(step.ran)),
        ]
        let places = [RunFact.queue(task?.queue), RunFact.worker(task?.worker)]
        selectedFacts = (facts + [target] + places + times).compactMap { $0 }
        selectedPanels = panels.compactMap { $0 }
        closeQuery = view.query { $0.step = nil }
    }
}

/// Another run, and how it is related to this one.
struct RunRelative: Sendable {
    var relation: String
    var relativeLink: RunLink
    var relativeState: RunState?
}

/// The dependencies between the steps.
struct RunGraph: Sendable {
    /// Escaped already.
    var graphSVG: String?
    var graphNotes: [String]
    /// Whether it stays readable when it is scaled down to its card.
    var isFitted = false

    /// - Parameter dot: The input for graphviz.
    init(dot: String, notes: [String] = [], svg: (GraphLayout) -> String) async {
        graphNotes = notes
        do {
            let layout = try await Graphviz.shared.layout(dot)
            (graphSVG, isFitted) = (svg(layout), layout.width <= 1100)
        } catch {
            graphNotes = [ActionRunner.text(error)]
        }
    }
}
