import CeleryProtocol
import ChardMonitorModel

/// What the pages of a task, a workflow and a durable process have in common: the partials `run-*.html`.
struct Run: Sendable {
    /// The links to the list that the run belongs to, and to the run that it is a part of.
    var crumbs: [RunLink]
    var runID: String
    var runName: String
    /// The kind of a workflow, for example `chord`.
    var runKind: String?
    /// The page of a task's name.
    var runNamePath: String?
    var runState: RunState
    /// The state as the API reports it.
    var apiState: String
    var runFacts: [RunFact]
    var timeline: RunTimeline
    var selection: RunSelection?
    var panels: [RunPanel]
    var related: [RunRelative] = []
    var graph: RunGraph?
}

/// A link on a run's page.
struct RunLink: Sendable, Hashable {
    var linkText: String
    /// A path below the URL prefix, or only a query.
    var linkPath: String

    init(_ text: String, _ path: String) {
        linkText = text
        linkPath = path
    }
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
    /// The task that the values come from, if that is not obvious.
    var panelSource: RunLink?
    var panelError: String?
    /// The text that is shown if there are no values.
    var panelNote: String?

    /// Returns nil if there are neither values nor a note.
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

    /// The panel with a task's arguments.
    ///
    /// - Parameter name: The task's real name, if `task.name` is a `shadow`.
    static func input(of task: TaskRecord, named name: String? = nil, _ redaction: Redaction) -> RunPanel? {
        let name = name ?? task.name
        // The arguments are redacted again, because the signature may have been unknown when they were stored.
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
        let locations = [RunFact.queue(task?.queue), RunFact.worker(task?.worker)]
        selectedFacts = (facts + [target] + locations + times).compactMap { $0 }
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

/// The graph of the dependencies between a run's steps.
struct RunGraph: Sendable {
    /// The drawing, which is already escaped.
    var graphSVG: String?
    var graphNotes: [String]
    /// Whether the graph stays readable when it is scaled down to its card.
    var isFitted = false

    /// Lays out and draws a graph. If that fails, the error becomes its note.
    ///
    /// - Parameter dot: The input for Graphviz.
    init(dot: String, notes: [String] = [], svg: (GraphLayout) -> String) async {
        graphNotes = notes
        do {
            let layout = try await Graphviz.shared.layout(dot)
            graphSVG = svg(layout)
            isFitted = layout.width <= 1100
        } catch {
            graphNotes = [ActionRunner.text(error)]
        }
    }
}
