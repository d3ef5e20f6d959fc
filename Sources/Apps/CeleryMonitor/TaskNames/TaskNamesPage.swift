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
        /// Registered, but without events in the range.
        var idleNames: [IdleName]
    }

    static let path = "/task-names"
    static let template = "task-names"
    static let section: Section? = .taskNames
    private static let maxRows = 200
    private static let titles: [(title: String, ranking: TaskNameRanking?)] = [
        ("Task", .name), ("Runs", .runs), ("Failed", .failed), ("Retried", .retried), ("Run time", .runtime),
        ("p95", .p95), ("CPU time", .cpu), ("Memory growth", .growth), ("Per run", nil), ("Memory peak", .peak),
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
        let found = ranking.sorted(all.filter { matches($0.name) })
        let shown = found.prefix(Self.maxRows)
        let active = Set(all.map(\.name))
        let idle = (text.isEmpty ? await monitor.used(monitor.catalog.names) : monitor.catalog.names).filter {
            matches($0) && !active.contains($0)
        }
        return Model(
            ranges: range.choices(keeping: fields(ranking)),
            range: range.rawValue,
            rangeWords: range.words,
            sort: ranking.rawValue,
            filterText: text,
            rankings: Self.titles.dropFirst().compactMap { title, ranking in
                ranking.map {
                    TasksPage.Chip(chipText: title, chipClass: "", chipQuery: query($0), isCurrent: $0 == self.ranking)
                }
            },
            columns: Self.titles.map { title, ranking in
                WorkersPage.Column(
                    columnTitle: title,
                    columnQuery: ranking.map(query) ?? "",
                    columnOrder: ranking != self.ranking ? nil : ranking == .name ? "ascending" : "descending",
                    columnClass: ranking == .name ? "" : "num"
                )
            },
            rows: shown.map(row),
            limitNote: limitNote(all: all.count, found: found.count),
            lacksUsage: shown.contains { $0.attempts.total > 0 && $0.bucket.usage.memoryGrowth == nil },
            idleNames: idle.prefix(Self.maxRows).map { IdleName(taskName: $0, path: link($0)) }
        )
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

    private func limitNote(all: Int, found: Int) -> String? {
        if all >= History.maxRankedNames {
            return "Only the first \(Format.count(History.maxRankedNames)) names in the alphabet are ranked."
        }
        return found > Self.maxRows ? "Showing \(Self.maxRows) of \(Format.count(found)) names." : nil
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
    /// The messages that neither succeeded nor failed. Nil if there were none.
    var unfinishedText: String? {
        let counts = [(rejectedRuns, "requeued or rejected"), (bucket.revoked, "expired or revoked")].filter {
            $0.0 > 0
        }
        return counts.isEmpty ? nil : counts.map { "\(Format.count($0)) \($1)" }.joined(separator: ", ")
    }
}
