import ChardHistory
import ChardMonitorModel
import Foundation
import OrderedCollections
import ProcessEngine

/// The newest workflows: tasks that sent tasks, chains, groups and chords, by their root.
struct WorkflowsPage: Page {
    struct Model: Sendable {
        var chips: [TasksPage.Chip]
        var rows: [Row]
        var summary: String
        var newerQuery: String?
        var olderQuery: String?
        var onlyFailed: Bool
        /// What was searched for.
        var words: String
    }

    struct Row: Sendable {
        var id: String
        var shortID: String
        /// Of the root, by which one can tell it from others of its name.
        var argumentsHTML: String
        var path: String
        var rootName: String
        /// For example `chord of 5` or `process`.
        var kind: String
        var taskCount: String
        var parts: [Part]
        var partsLabel: String
        var began: FormattedTime
        var workflowState: String
        var workflowClass: String
    }

    /// Of the bar that shows how many are in each state; SVG's units of a hundred.
    struct Part: Sendable {
        var partClass: String
        var partX: String
        var partWidth: String
    }

    static let path = "/workflows"
    static let template = "workflows"
    static let section: Section? = .workflows

    private static let perPage = 40

    private let trail: [String]
    private let onlyFailed: Bool
    private let words: String
    /// Tasks that a search looks at, the newest.
    private static let mostMatches = 500

    init(_ request: PageRequest) throws(PageError) {
        words = String((request.value("q") ?? "").trimmingCharacters(in: .whitespaces).prefix(200))
        trail = request.values("at").filter { $0.utf8.count <= 2000 }.suffix(40)
        onlyFailed = request.value("state") == "failed"
    }

    var topics: Set<Topic> { [.tasks, .every(seconds: 15)] }

    func model(_ monitor: Monitor) async throws -> Model {
        let now = Format.now
        var (rows, next) = try await found(monitor)
        let seeds = try await monitor.history.possibleMembers(inWorkflows: rows.filter { $0.processID == nil }.map(\.id))
        if await monitor.discoverGroups(from: seeds) { (rows, next) = try await found(monitor) }
        let processes = await monitor.summaries(of: rows.flatMap(\.processIDs))
        let state = onlyFailed ? [(key: "state", value: "failed")] : []
        let link = { (trail: [String]) in
            let fields = state + trail.map { (key: "at", value: $0) }
            return fields.isEmpty ? "?" : Format.query(fields)
        }
        return Model(
            chips: [
                .init(chipText: "All", chipClass: "", chipQuery: address(nil), isCurrent: !onlyFailed),
                .init(chipText: "With failures", chipClass: "", chipQuery: address("failed"), isCurrent: onlyFailed),
            ],
            rows: rows.map { Self.row($0, processes, now, monitor, seeds: seeds) },
            summary: rows.isEmpty ? "" : words.isEmpty ? "Page \(trail.count + 1), newest first" : "Newest matches",
            newerQuery: trail.isEmpty ? nil : link(trail.dropLast()),
            olderQuery: next.map { link(trail + [$0]) },
            onlyFailed: onlyFailed,
            words: words
        )
    }

    private func address(_ state: String?) -> String {
        let fields = (words.isEmpty ? [] : [(key: "q", value: words)]) + (state.map { [("state", $0)] } ?? [])
        return fields.isEmpty ? "?" : Format.query(fields)
    }

    /// A search finds those with a task that has the words, or an id that begins so.
    private func found(_ monitor: Monitor) async throws -> (rows: [WorkflowRow], next: String?) {
        guard !words.isEmpty else {
            return try await monitor.history.workflows(after: trail.last, limit: Self.perPage, onlyFailed: onlyFailed)
        }
        let states: Set = onlyFailed ? ["FAILURE"] : []
        let tasks = try await monitor.history.tasks(TaskFilter(states: states, text: words), after: nil, limit: Self.mostMatches)
        var ids: OrderedSet<String> = []
        for task in tasks.tasks { ids.append(task.workflowID) }
        return (Array(try await monitor.history.workflows(Array(ids)).prefix(Self.perPage)), nil)
    }

    private static func row(
        _ row: WorkflowRow,
        _ processes: [String: ProcessSummary],
        _ now: Double,
        _ monitor: Monitor,
        seeds: [TaskRecord]
    ) -> Row {
        let states = row.states.filter { $0.value > 0 }
        let mayBeChord = monitor.mayBeChord(row, seeds: seeds)
        let summary = WorkflowSummary(row, states: states, processes, monitor.catalog, mayBeChord: mayBeChord)
        let isProcess = row.processID != nil
        return Row(
            id: row.id,
            shortID: processes[row.id].map(ProcessFormat.shortID) ?? Format.shortID(row.id),
            argumentsHTML: isProcess ? "" : KeyValues.line(args: row.root.args, kwargs: row.root.kwargs),
            path: summary.processPath ?? "/workflows/\(Format.path(row.id))",
            rootName: summary.name,
            kind: summary.kind,
            taskCount: isProcess ? "" : Format.count(row.tasks),
            // A full bar would say that a process is over while it waits between two tasks.
            parts: isProcess ? [] : parts(states),
            partsLabel: counts(states),
            began: Format.time(row.root.sent ?? row.root.received ?? row.root.timestamp, now: now),
            workflowState: summary.state.stateText,
            workflowClass: summary.state.stateClass
        )
    }

    /// As in `4 succeeded, 1 failed`.
    static func counts(_ states: [String: Int]) -> String {
        let words = [
            ("succeeded", ["SUCCESS"]), ("failed", ["FAILURE"]), ("revoked", ["REVOKED", "REJECTED"]),
            ("retrying", ["RETRY"]), ("running", ["STARTED"]), ("not started", ["RECEIVED", "PENDING"]),
            ("unknown", ["UNKNOWN"]),
        ]
        return words.compactMap { word, names in
            let count = names.reduce(0) { $0 + states[$1, default: 0] }
            return count > 0 ? "\(Format.count(count)) \(word)" : nil
        }.joined(separator: ", ")
    }

    static func parts(_ states: [String: Int]) -> [Part] {
        let total = states.values.reduce(0, +)
        var x = 0.0
        return ["SUCCESS", "FAILURE", "REVOKED", "REJECTED", "RETRY", "STARTED", "RECEIVED", "PENDING"].compactMap {
            name in
            guard let count = states[name], total > 0 else { return nil }
            let width = Double(count) / Double(total) * 100
            defer { x += width }
            return Part(partClass: Format.stateClass(name), partX: text(x), partWidth: text(width))
        }
    }

    private static func text(_ value: Double) -> String { "\((value * 100).rounded() / 100)" }
}
