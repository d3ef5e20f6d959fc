import CeleryWorker
import ChardAdmin
import ChardHistory
import ChardIO
import ChardMonitorModel

/// All tasks of the history, searched by an address that can be kept.
struct TasksPage: Page {
    struct Model: Sendable {
        var chips: [Chip]
        var search: SearchForm
        /// Whose times the form's fields are.
        var zone: String
        var hidden: [Pair]
        var spans: [Choice]
        var names: [String]
        var columnChoices: [Choice]
        var columns: [WorkersPage.Column]
        var rows: [Row]
        var summary: String
        var newerQuery: String?
        var olderQuery: String?
        var canOperate: Bool
        var isSearch: Bool
        var isFurther: Bool
        var bulkQuery: String
        var bulkCount: String
        /// What they are, as far as this page shows: `40 × shop.charge_card`.
        var bulkNames: String
        var jobs: [JobRow]
        /// How many filters are set besides the text.
        var filterCount: String?
        var filterText: String?
        var partialNote: String?
        /// Whether the list can contain tasks that the action applies to.
        var canRetry: Bool
        var canRevoke: Bool
        /// Why nothing is found though something is typed.
        var searchNote: String?
        /// Where those go of which nothing tells the queue.
        var queueChoices: [String]
        /// Whether there are such on this page.
        var asksQueue: Bool
        /// What a search by argument may have missed.
        var warnings: [String]
        var isArgumentSearch: Bool
        var exportPath: String
        var mostExported: String
        var sendPath: String?
    }

    /// What the search form's fields contain. A dictionary would hide a misspelled name from the template test.
    struct SearchForm: Sendable {
        var q, name, id, worker, queue, tenant, root, exception, log, from, to, runtime: String?

        init(_ fields: [String: String]) {
            (q, name, id, worker) = (fields["q"], fields["name"], fields["id"], fields["worker"])
            (queue, tenant, root) = (fields["queue"], fields["tenant"], fields["root"])
            (exception, log) = (fields["exception"], fields["log"])
            (from, to, runtime) = (fields["from"], fields["to"], fields["runtime"])
        }
    }

    struct Chip: Sendable {
        var chipText: String
        var chipClass: String
        var chipCount: String?
        var chipQuery: String
        var isCurrent: Bool
    }

    struct Choice: Sendable {
        var choiceKey: String
        var choiceText: String
        var isChosen: Bool
    }

    struct Pair: Sendable {
        var pairKey: String
        var pairValue: String
    }

    struct Row: Sendable {
        var id: String
        var cells: [Cell]
    }

    struct Cell: Sendable {
        var cellClass: String
        var cellLabel: String
        /// Escaped already.
        var cellHTML: String
    }

    static let path = "/tasks"
    static let template = "tasks"
    static let section: Section? = .tasks

    static let perPage = 50

    private let query: TaskSearch
    private let canOperate: Bool

    init(_ request: PageRequest) throws(PageError) {
        query = TaskSearch(request)
        canOperate = !request.isReadOnly
    }

    var topics: Set<Topic> { [.tasks, .every(seconds: 5)] }

    func model(_ monitor: Monitor) async throws -> Model {
        let now = Format.now
        let held = monitor.holds.current
        let (found, note, filter) = try await found(monitor, PhaseRules(held, now: now), now)
        let page = found.page
        let repeated = try await monitor.history.repetitions(of: page.tasks.map(\.id))
        let progress = await monitor.progress(of: page.tasks)
        let names = try await monitor.history.taskNames()
        let filters = query.formFields.filter { $0.key != "q" }.map { "\($0.key): \($0.value)" }.sorted()
        return Model(
            chips: chips(found),
            search: SearchForm(query.formFields),
            zone: ViewerTimeZone.current.name,
            hidden: hidden,
            spans: TimeRange.allCases.map {
                Choice(choiceKey: $0.rawValue, choiceText: $0.words, isChosen: query.fields["since"] == $0.rawValue)
            },
            names: Array(names.prefix(500)),
            columnChoices: TaskSearch.Column.allCases.map {
                Choice(choiceKey: $0.rawValue, choiceText: $0.title, isChosen: query.columns.contains($0))
            },
            columns: columns,
            rows: page.tasks.map { row($0, repeated[$0.id] != nil, progress[$0.id], monitor, held, now) },
            summary: summary(page),
            newerQuery: query.trail.isEmpty ? nil : query.link(trail: query.trail.dropLast()),
            olderQuery: page.next.map { query.link(trail: query.trail + [$0]) },
            canOperate: canOperate,
            isSearch: query.isSearch,
            isFurther: !query.trail.isEmpty,
            bulkQuery: String(Format.query(query.pairs()).dropFirst()),
            bulkCount: page.total.map { Format.number($0, "task") } ?? "all matching tasks",
            bulkNames: Self.names(page),
            jobs: canOperate ? [monitor.bulk.current].compactMap(\.self) : [],
            filterCount: filters.isEmpty ? nil : "\(filters.count)",
            filterText: filters.isEmpty ? nil : Format.short(filters.joined(separator: " · "), 200),
            partialNote: found.isPartial
                ? "Only the newest \(Format.count(OpenTasks.most)) unfinished tasks are checked for ETAs, pauses and "
                    + "limits. Older ones count as queued or retrying. The Queues page has the broker's counts." : nil,
            canRetry: query.phase.map { $0.isFinal || $0 == .lost } ?? true,
            canRevoke: query.phase.map { !$0.isFinal && $0 != .lost } ?? true,
            searchNote: note,
            queueChoices: monitor.inspector.servedQueues,
            asksQueue: canOperate && page.tasks.contains { !$0.knowsQueue },
            warnings: try await monitor.warnings(about: filter),
            isArgumentSearch: filter.arguments != nil,
            exportPath: TaskExport.path + Format.query(query.pairs()),
            mostExported: Format.count(TaskExport.maxTasks),
            sendPath: canOperate ? sendPath(names) : nil
        )
    }

    /// What the search finds, and why it finds nothing. A field that can't be read leaves the form as it was typed.
    private func found(
        _ monitor: Monitor,
        _ rules: PhaseRules,
        _ now: Double
    ) async throws -> (PhasedPage, String?, TaskFilter) {
        let filter: TaskFilter
        do {
            filter = try monitor.filter(of: query, now: now)
        } catch PageError.badRequest(let text) {
            return (PhasedPage(page: TaskPage(tasks: [])), text, TaskFilter())
        }
        let page = try await monitor.history.tasks(
            filter,
            in: query.phase,
            rules,
            after: query.trail.last,
            limit: Self.perPage
        )
        if let state = query.unknownStates.first {
            return (page, "“\(state)” is not a known state. Choose one of the states above.", filter)
        }
        guard let text = filter.text, SearchWords.words(text).isEmpty else { return (page, nil, filter) }
        let short = Format.short(text, 60)
        return (page, "“\(short)” has no searchable words. Use letters or digits.", filter)
    }

    private func sendPath(_ names: [String]) -> String {
        query.fields["name"].flatMap { names.contains($0) ? SendPage.link($0) : nil } ?? SendPage.path
    }

    private static func names(_ page: TaskPage) -> String {
        let counts = page.tasks.reduce(into: [:]) { $0[$1.name ?? "unknown task", default: 0] += 1 }
        let sorted = counts.sorted { ($1.value, $0.key) < ($0.value, $1.key) }
        let names = sorted.prefix(4).map { "\(Format.count($0.value)) × \($0.key)" }.joined(separator: ", ")
        return (page.next == nil ? "" : "of the first \(page.tasks.count): ") + names + (sorted.count > 4 ? ", …" : "")
    }

    private func summary(_ page: TaskPage) -> String {
        let total = page.total.map { Format.number($0, "task") } ?? "Too many tasks to count"
        let number = query.trail.count + 1
        return page.next == nil && number == 1 ? total : "\(total) · page \(Format.count(number))"
    }

    /// What the search form must carry beside its own fields.
    private var hidden: [Pair] {
        let own: Set = ["state", "cols", "order", "dir"]
        return query.pairs().filter { own.contains($0.key) }.map { Pair(pairKey: $0.key, pairValue: $0.value) }
    }

    private func chips(_ found: PhasedPage) -> [Chip] {
        func chip(_ text: String, _ state: String?, _ count: Int?, isCurrent: Bool) -> Chip {
            Chip(
                chipText: text,
                chipClass: count == 0 ? "zero" : "",
                chipCount: count.map(Format.count),
                chipQuery: query.link(states: state.map { isCurrent ? [] : [$0] } ?? []),
                isCurrent: isCurrent
            )
        }
        var chips = [chip("All", nil, nil, isCurrent: query.states.isEmpty)]
        let first: [TaskPhase] = [.failed, .running, .queued, .succeeded]
        for phase in first + TaskPhase.allCases.filter({ $0 != .other && !first.contains($0) }) {
            let (count, isCurrent) = (found.counts.map { max(0, $0[phase] ?? 0) }, query.phase == phase)
            guard first.contains(phase) || isCurrent || count ?? 1 > 0 else { continue }
            chips.append(chip(phase.label, phase.rawValue, count, isCurrent: isCurrent))
        }
        let others = (found.page.states ?? [:]).filter { $1 > 0 && TaskPhase(state: $0) == .other }.keys
        for state in Set(others).union(query.phase == nil ? query.states : []).sorted().prefix(20) {
            let isCurrent = query.states.contains(state)
            chips.append(chip(state, state, found.page.states?[state], isCurrent: isCurrent))
        }
        return chips
    }

    private var columns: [WorkersPage.Column] {
        query.columns.map { column in
            let isCurrent = column.order == query.order
            return WorkersPage.Column(
                columnTitle: column.title,
                columnQuery: column.order.map { query.sorted(by: $0) } ?? "",
                columnOrder: isCurrent ? (query.isDescending ? "descending" : "ascending") : nil,
                columnClass: column.isNumber ? "num" : ""
            )
        }
    }

    private func row(
        _ task: TaskRecord,
        _ isRepeated: Bool,
        _ progress: TaskProgress?,
        _ monitor: Monitor,
        _ held: HeldCounts,
        _ now: Double
    ) -> Row {
        let line = TaskLine(task, now: now, held: held)
        var cells = query.columns.map { column in
            var cell = cell(column, task, line, monitor)
            cell.cellClass += " col-\(column.rawValue)"
            return cell
        }
        if let progress, !cells.isEmpty {
            cells[query.columns.firstIndex(of: .state) ?? 0].cellHTML += ProgressBar.html(progress)
        }
        if isRepeated, !cells.isEmpty { cells[0].cellHTML += " <span class=\"tag\" data-again>retried</span>" }
        return Row(id: task.id, cells: cells)
    }

    private func cell(_ column: TaskSearch.Column, _ task: TaskRecord, _ line: TaskLine, _ monitor: Monitor) -> Cell {
        let prefix = monitor.settings.urlPrefix
        func cell(_ style: String, _ html: String?) -> Cell {
            Cell(cellClass: style, cellLabel: column.title, cellHTML: html ?? "")
        }
        func text(_ style: String, _ text: String?) -> Cell { cell(style, text.map(Escape.html)) }
        func link(_ style: String, _ text: String?, _ path: String?) -> Cell {
            guard let text, let path else { return cell(style, nil) }
            return cell(style, "<a href=\"\(Escape.html(prefix + path))\">\(Escape.html(text))</a>")
        }
        func moment(_ time: FormattedTime?) -> Cell {
            cell("nowrap", time.map { "<time datetime=\"\($0.iso)\" title=\"\($0.full)\">\($0.precise)</time>" })
        }
        switch column {
        case .name:
            // Without the ID, nothing else in the row leads to the task.
            let namePath = query.columns.contains(.id) ? task.name.map(TaskNamePage.link) : nil
            return link("name", line.taskName, namePath ?? line.path)
        case .id: return link("mono nowrap", line.shortID, line.path)
        case .state:
            let (state, phase) = (Escape.html(line.state), Escape.html(line.phase))
            let due = line.due.map { " \($0)" } ?? ""
            return cell("nowrap", "<span class=\"state \(line.phaseClass)\" title=\"\(state)\">\(phase)</span>\(due)")
        case .received: return moment(line.received ?? line.sent)
        case .started: return moment(line.started)
        case .ended: return moment(line.ended)
        case .runtime: return text("num", line.runtime)
        case .waited:
            guard task.queueTime == nil, let waited = line.waited else { return text("num", line.waited) }
            return cell("num", "<span title=\"\(WaitingTime.advice)\">\(waited)</span>")
        case .worker: return link("break", line.worker, line.workerPath)
        case .queue: return link("break", task.queue, task.queue.map { "/queues/\(Format.path($0))" })
        case .tenant: return text("break", task.tenant)
        case .args:
            let args = monitor.redaction.arguments(repr: task.args, of: task.name)
            let parameters = monitor.redaction.parameters(of: task.name)
            return cell("line", KeyValues.line(args: args, kwargs: task.kwargs, parameters: parameters))
        case .kwargs: return cell("line", KeyValues.line(args: nil, kwargs: task.kwargs))
        case .result: return cell("line", KeyValues.line(text: task.result))
        case .exception: return text("wide mono", line.exception)
        case .retries: return text("num", Format.count(task.retries))
        case .client: return text("break", task.client)
        case .root: return relative(task.rootID, "/workflows/")
        case .parent: return relative(task.parentID, "/tasks/")
        case .eta: return text("nowrap", task.eta.map { Format.short($0, 40) })
        case .routingKey: return text("break", task.routingKey)
        }
        func relative(_ id: String?, _ folder: String) -> Cell {
            link("mono", id.map { Format.short($0, 9) }, id.map { folder + Format.path($0) })
        }
    }
}
