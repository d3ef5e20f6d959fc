import ChardHistory
import ChardMonitorModel
import Foundation

/// All task names, ranked by their runs, failures, run time, CPU time or memory.
struct TaskNamesPage: Page {
    struct Row: Sendable {
        var taskName: String
        var path: String
        var runs: String
        var failed: String
        var retried: String
        var runtime: String
        var p95: String
        var cpu: String
        var growth: String
        var growthPerRun: String
        var peak: String
        var killed: String?
        var unfinished: String?
        var isBad: Bool
    }

    /// A registered task name without events in the range.
    struct IdleName: Sendable {
        var taskName: String
        var path: String
    }

    struct Model: Sendable {
        var ranges: [TimeRange.Choice]
        var range: String
        var rangeWords: String
        var sort: String
        var filterText: String
        var rankings: [TasksPage.Chip]
        var columns: [WorkersPage.Column]
        var rows: [Row]
        var limitNote: String?
        var lacksUsage: Bool
        var idleNames: [IdleName]
    }

    static let path = "/task-names"
    static let template = "task-names"
    static let section: Section? = .taskNames
    private static let maxRows = 200
    /// The columns of the table, and the ranking that a click on each selects.
    private static let titles: [(title: String, ranking: TaskNameRanking?)] = [
        ("Task", .name),
        ("Runs", .runs),
        ("Failed", .failed),
        ("Retried", .retried),
        ("Run time", .runtime),
        ("p95", .p95),
        ("CPU time", .cpu),
        ("Memory growth", .growth),
        ("Per run", nil),
        ("Memory peak", .peak),
    ]

    private let range: TimeRange
    private let ranking: TaskNameRanking
    private let text: String

    init(_ request: PageRequest) throws(PageError) {
        range = TimeRange(request)
        ranking = request.value("sort").flatMap(TaskNameRanking.init(rawValue:)) ?? .standard
        text = String((request.value("q") ?? "").trimmingCharacters(in: .whitespaces).prefix(200))
    }

    var topics: Set<Topic> { [.tasks, .every(seconds: 5)] }

    func model(_ monitor: Monitor) async throws -> Model {
        let all = try await monitor.history.taskNameTotals(of: range, now: Format.now)
        let matching = ranking.sorted(all.filter { matches($0.name) })
        let shown = matching.prefix(Self.maxRows)

        // Only a search finds the built-in tasks that have never run.
        let registered =
            text.isEmpty ? await monitor.withoutUnusedBuiltIns(monitor.catalog.names) : monitor.catalog.names
        let active = Set(all.map(\.name))
        let idle = registered.filter { matches($0) && !active.contains($0) }

        return Model(
            ranges: range.choices(keeping: fields(ranking)),
            range: range.rawValue,
            rangeWords: range.words,
            sort: ranking.rawValue,
            filterText: text,
            rankings: chips,
            columns: columns,
            rows: shown.map(row),
            limitNote: limitNote(all: all.count, matching: matching.count),
            lacksUsage: shown.contains { $0.attempts.total > 0 && $0.bucket.usage.memoryGrowth == nil },
            idleNames: idle.prefix(Self.maxRows).map { IdleName(taskName: $0, path: link($0)) }
        )
    }

    private var chips: [TasksPage.Chip] {
        Self.titles.dropFirst().compactMap { title, choice in
            guard let choice else { return nil }
            return TasksPage.Chip(
                chipText: title,
                chipClass: "",
                chipQuery: query(choice),
                isCurrent: choice == ranking
            )
        }
    }

    private var columns: [WorkersPage.Column] {
        Self.titles.map { title, choice in
            let direction = choice == .name ? "ascending" : "descending"
            return WorkersPage.Column(
                columnTitle: title,
                columnQuery: choice.map(query) ?? "",
                columnOrder: choice == ranking ? direction : nil,
                columnClass: choice == .name ? "" : "num"
            )
        }
    }

    private func matches(_ name: String) -> Bool { text.isEmpty || name.lowercased().contains(text.lowercased()) }

    private func fields(_ ranking: TaskNameRanking) -> [(key: String, value: String)] {
        (text.isEmpty ? [] : [("q", text)]) + [("sort", ranking.rawValue)]
    }

    private func query(_ ranking: TaskNameRanking) -> String {
        Format.query(fields(ranking) + [("range", range.rawValue)])
    }

    private func link(_ name: String) -> String {
        TaskNamePage.link(name) + (range == .hour ? "" : "?range=\(range.rawValue)")
    }

    private func limitNote(all: Int, matching: Int) -> String? {
        if all >= History.maxRankedNames {
            return "Only the first \(Format.count(History.maxRankedNames)) names in the alphabet are ranked."
        }
        return matching > Self.maxRows ? "Showing \(Self.maxRows) of \(Format.count(matching)) names." : nil
    }

    private func row(_ totals: TaskNameTotals) -> Row {
        let bucket = totals.bucket
        let usage = totals.bucket.usage
        return Row(
            taskName: totals.name,
            path: link(totals.name),
            runs: Format.count(totals.runs),
            failed: Format.count(bucket.failed),
            retried: Format.count(bucket.retried),
            runtime: Format.duration(bucket.work) ?? "–",
            p95: Format.duration(bucket.runtime?.p95) ?? "–",
            cpu: Format.duration(usage.cpuTime) ?? "–",
            growth: usage.memoryGrowth.map(Format.growth) ?? "–",
            growthPerRun: usage.memoryGrowthPerRun.map(Format.growth) ?? "–",
            peak: usage.memoryPeak.map(Format.bytes) ?? "–",
            killed: usage.outOfMemory.flatMap { $0 > 0 ? "\(Format.count($0)) out of memory" : nil },
            unfinished: totals.unfinishedText,
            isBad: totals.attempts.isBad
        )
    }
}

extension TaskNameTotals {
    /// Counts the messages that neither succeeded nor failed, or is nil if there were none.
    var unfinishedText: String? {
        var parts: [String] = []
        if rejectedRuns > 0 { parts.append("\(Format.count(rejectedRuns)) requeued or rejected") }
        if bucket.revoked > 0 { parts.append("\(Format.count(bucket.revoked)) expired or revoked") }
        return parts.isEmpty ? nil : parts.joined(separator: ", ")
    }
}
