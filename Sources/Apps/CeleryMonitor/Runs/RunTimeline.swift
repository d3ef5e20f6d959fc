import ChardHistory
import ChardMonitorModel

/// One page of a run's steps with their bars: the partial `run-timeline.html`.
struct RunTimeline: Sendable {
    struct Row: Sendable {
        var rowKey: String
        var rowName: String
        var rowDetail: String
        /// The task's arguments as HTML, which is already escaped.
        var rowArguments: String?
        var isChild: Bool
        var isSelected: Bool
        /// The query that selects the step.
        var rowQuery: String?
        var rowState: RunState
        var target: RunLink?
        var bars: [RunBar]
        var barsLabel: String
        var waited: String
        var omitsBroker: Bool
        var ran: String
        /// The link to all children of a step, which follows the last child that is shown.
        var more: RunLink?
    }

    /// A label on the time axis.
    struct Label: Sendable {
        var labelText: String
        var labelX: String
        var labelAnchor: String
    }

    /// An entry of the filter above the timeline.
    struct Choice: Sendable {
        var choiceText: String
        var choiceQuery: String
        var isChosen: Bool
    }

    /// The heading of the first column.
    var rowNoun: String
    var rows: [Row] = []
    var axisStart: FormattedTime?
    var axis: [Label] = []
    var gridLines: [String] = []
    /// The periods that are not drawn to scale.
    var folds: [RunBar] = []
    var legend: [String] = []
    var waitNote: String?
    var choices: [Choice] = []
    /// The name of the step whose children are listed, if any.
    var parentName: String?
    var allStepsQuery: String
    /// Which rows this page shows, such as `51–100 of 240`.
    var position: String?
    var previousQuery: String?
    var nextQuery: String?

    static let perPage = 50
    /// A step with more children shows only the `sampled` most relevant.
    private static let maxChildren = 6
    private static let sampled = 3
    /// Smaller runs need no filters.
    private static let minFiltered = 15

    /// - Parameter isSelectable: Whether the page shows the details of a selected step.
    init(_ steps: [RunStep], noun: String, view: RunView = RunView(), isSelectable: Bool = true) {
        rowNoun = noun
        allStepsQuery = view.query { view in
            view.parent = nil
            view.filter = nil
            view.page = 1
        }

        let parent = steps.first { $0.key == view.parent }
        parentName = parent?.name
        let leaves = parent?.children ?? steps.flatMap { $0.children.isEmpty ? [$0] : $0.children }
        if isSelectable, leaves.count >= Self.minFiltered || view.filter != nil {
            choices = Self.choices(leaves, view)
        }

        let listed = view.filter.map { Self.filtered(leaves, by: $0) } ?? parent?.children ?? steps
        let shown = page(of: listed, view)
        let scale = TimeScale(shown.flatMap(\.spans))
        for step in shown { addRows(of: step, scale: scale, view: view, isSelectable: isSelectable) }

        let kinds = Set(rows.flatMap(\.bars).map(\.barKind))
        legend = RunSpan.Kind.allCases.map(\.rawValue).filter(kinds.contains)
        if rows.contains(where: \.omitsBroker) { waitNote = "Without the time in the broker. \(WaitingTime.advice)" }
        if let scale { addAxis(scale) }
    }

    /// Adds the row of a step, and the rows of a sample of its children.
    private mutating func addRows(of step: RunStep, scale: TimeScale?, view: RunView, isSelectable: Bool) {
        let selectableView = isSelectable ? view : nil
        let children = Self.sample(step.children)
        rows.append(Self.row(step, isChild: false, scale, selectableView))
        rows += children.map { Self.row($0, isChild: true, scale, selectableView) }
        guard children.count < step.children.count else { return }

        let query = view.query { view in
            view.parent = step.key
            view.page = 1
        }
        rows[rows.count - 1].more = RunLink("Show all \(Format.count(step.children.count)) \(step.childNoun)", query)
    }

    /// Shows the arguments of task rows, because nothing else distinguishes the members of a group.
    func withArguments(from history: History) async throws -> RunTimeline {
        let tasks = rows.filter { $0.target?.linkPath.hasPrefix("/tasks/") == true }
        let arguments = try await history.arguments(of: tasks.map(\.rowKey))
        var timeline = self
        for index in rows.indices {
            let line = arguments[rows[index].rowKey].map { KeyValues.line(args: $0.args, kwargs: $0.kwargs) }
            timeline.rows[index].rowArguments = line?.isEmpty == false ? line : nil
        }
        return timeline
    }

    /// Returns the steps of the requested page, and sets the links to its neighbours.
    private mutating func page(of steps: [RunStep], _ view: RunView) -> ArraySlice<RunStep> {
        guard steps.count > Self.perPage else { return steps[...] }
        let last = (steps.count - 1) / Self.perPage + 1
        let page = min(view.page, last)
        let shown = steps.dropFirst((page - 1) * Self.perPage).prefix(Self.perPage)
        position =
            "\(Format.count(shown.startIndex + 1))–\(Format.count(shown.endIndex)) of \(Format.count(steps.count))"
        previousQuery = page > 1 ? view.query { $0.page = page - 1 } : nil
        nextQuery = page < last ? view.query { $0.page = page + 1 } : nil
        return shown
    }

    private mutating func addAxis(_ scale: TimeScale) {
        func label(_ text: String, _ x: Double, _ anchor: String = "middle") -> Label {
            Label(labelText: text, labelX: RunBar.text(x), labelAnchor: anchor)
        }
        axisStart = Format.time(scale.start)
        axis = scale.ticks.map { label(Format.duration($0), scale.position(scale.start + $0)) }
        gridLines = axis.map(\.labelX)
        for fold in scale.folds {
            let from = scale.position(fold.lowerBound)
            let to = scale.position(fold.upperBound)
            let length = Format.duration(fold.upperBound - fold.lowerBound)
            folds.append(RunBar("fold", from: from, to: to, title: "\(length), not to scale"))
            axis.append(label(length, (from + to) / 2))
        }
        if folds.isEmpty { axis.append(label(Format.duration(scale.end - scale.start), 100, "end")) }
    }

    private static func row(_ step: RunStep, isChild: Bool, _ scale: TimeScale?, _ view: RunView?) -> Row {
        let waited = Format.duration(step.waited)
        let ran = Format.duration(step.ran)
        let times = [waited.map { "waited \($0)" }, ran.map { "ran \($0)" }].compactMap { $0 }
        return Row(
            rowKey: step.key,
            rowName: step.name,
            rowDetail: Format.short(step.detail, 300),
            isChild: isChild,
            isSelected: view?.step == step.key,
            rowQuery: view?.query { $0.step = step.key },
            rowState: step.state,
            target: step.target.map { RunLink(Format.shortID($0.id), $0.folder + Format.path($0.id)) },
            bars: scale.map { RunBar.bars(step.spans, on: $0) } ?? [],
            barsLabel: times.isEmpty ? "not started" : times.joined(separator: ", "),
            waited: waited ?? "",
            omitsBroker: waited != nil && step.omitsBroker,
            ran: ran ?? ""
        )
    }

    /// Orders children by relevance: failed steps first, then unfinished ones, then the slowest.
    private struct Relevance: Comparable {
        var phase: Int
        var seconds: Double
        var index: Int

        static func < (lhs: Self, rhs: Self) -> Bool {
            (lhs.phase, -lhs.seconds, lhs.index) < (rhs.phase, -rhs.seconds, rhs.index)
        }
    }

    /// The most relevant of many steps, in their original order. There can be thousands, so they are not all sorted.
    private static func sample(_ steps: [RunStep]) -> [RunStep] {
        guard steps.count > maxChildren else { return steps }
        var best: [Relevance] = []
        for (index, step) in steps.enumerated() {
            let relevance = Relevance(phase: step.state.phase.rawValue, seconds: step.ran ?? 0, index: index)
            guard best.count < sampled || relevance < best[sampled - 1] else { continue }
            best = Array((best + [relevance]).sorted().prefix(sampled))
        }
        return best.map(\.index).sorted().map { steps[$0] }
    }

    private static func filtered(_ steps: [RunStep], by filter: RunView.Filter) -> [RunStep] {
        switch filter {
        case .failed: return steps.filter { $0.state.phase == .failed }
        case .unfinished: return steps.filter { $0.state.phase == .unfinished }
        case .slowest:
            let times = steps.map { $0.ran ?? 0 }
            return steps.indices.sorted { times[$0] > times[$1] }.map { steps[$0] }
        }
    }

    private static func choices(_ steps: [RunStep], _ view: RunView) -> [Choice] {
        func counted(_ title: String, _ phase: RunState.Phase) -> String {
            "\(title) \(Format.count(steps.count { $0.state.phase == phase }))"
        }
        let all: [(String, RunView.Filter?)] = [
            ("All", nil),
            (counted("Failed", .failed), .failed),
            (counted("Unfinished", .unfinished), .unfinished),
            ("Slowest", .slowest),
        ]
        return all.map { text, filter in
            let query = view.query { view in
                view.filter = filter
                view.page = 1
            }
            return Choice(choiceText: text, choiceQuery: query, isChosen: view.filter == filter)
        }
    }
}

extension Format {
    /// The start of a UUID. Short IDs that users chose stay whole.
    static func shortID(_ id: String) -> String { id.count > 13 ? String(id.prefix(8)) : id }
}
