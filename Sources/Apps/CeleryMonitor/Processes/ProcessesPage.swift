import CeleryWorker
import ChardDurableProcesses
import ChardMonitorModel
import Foundation
import ProcessEngine

/// The list of processes.
struct ProcessesPage: Page {
    struct Row: Sendable {
        var id: String
        var shortID: String
        var path: String
        var processName: String
        var version: String
        var statusText: String
        var statusClass: String
        var reason: String
        var project: String
        var started: FormattedTime
        var took: String
    }

    struct Model: Sendable {
        var chips: [TasksPage.Chip]
        /// How many approvals are pending, if any.
        var approvalsText: String?
        var rows: [Row]
        var names: [String]
        var nameWords: String
        var projectWords: String
        var inputWords: String
        /// Why the input filter is invalid.
        var inputProblem: String?
        var stateWord: String?
        var summary: String
        var newerQuery: String?
        var olderQuery: String?
        var isSearch: Bool
        var isUnset: Bool
    }

    static let path = "/processes"
    static let template = "processes"
    static let section: Section? = .processes
    private static let perPage = 50
    private static let maxApprovals = 100

    private let name: String
    private let project: String
    /// As in `order_id=7`.
    private let input: String
    private let status: ProcessState.Status?
    /// The last process of each previous page.
    private let trail: [String]

    init(_ request: PageRequest) throws(PageError) {
        name = request.value("name")?.trimmingCharacters(in: .whitespaces) ?? ""
        project = request.value("project")?.trimmingCharacters(in: .whitespaces) ?? ""
        input = request.value("input")?.trimmingCharacters(in: .whitespaces) ?? ""
        status = request.value("status").flatMap(ProcessState.Status.init)
        trail = request.values("at").suffix(40)
    }

    var topics: Set<Topic> { [.every(seconds: 3)] }

    func model(_ monitor: Monitor) async throws -> Model {
        guard monitor.processes != nil else { return model(monitor, [], [], [:], [], isUnset: true) }
        var filter = ProcessFilter()
        if !name.isEmpty { filter.name = name }
        if !project.isEmpty { filter.project = project }
        if let condition = InputCondition(input) { filter.inputs = [condition] }
        if let status { filter.statuses = [status] }
        do {
            return try await monitor.asking { [filter] engine in
                let last = if let id = trail.last { try await engine.summary(of: id) } else { ProcessSummary?.none }
                let found = try await monitor.redacted(engine).processes(filter, after: last, limit: Self.perPage + 1)
                return model(
                    monitor,
                    try await engine.withApprovals(found),
                    try await engine.approvals(limit: Self.maxApprovals + 1),
                    try await engine.counts(),
                    try await engine.names()
                )
            }
        } catch PageError.notFound {
            return model(monitor, [], [], [:], [])
        }
    }

    private func model(
        _ monitor: Monitor,
        _ found: [ProcessSummary],
        _ approvals: [WaitingApproval],
        _ counts: [ProcessState.Status: Int],
        _ names: [String],
        isUnset: Bool = false
    ) -> Model {
        let now = Format.now
        let rows = found.prefix(Self.perPage)
        let pending =
            approvals.count > Self.maxApprovals
            ? "More than \(Self.maxApprovals) approvals are"
            : Format.number(approvals.count, "approval is", "approvals are")
        return Model(
            chips: chips(counts),
            approvalsText: approvals.isEmpty ? nil : "\(pending) pending.",
            rows: rows.map { Self.row($0, now) },
            names: names,
            nameWords: name,
            projectWords: project,
            inputWords: input,
            inputProblem: input.isEmpty || InputCondition(input) != nil
                ? nil : "Search for an input by its name and value, as in order_id=7.",
            stateWord: status?.rawValue,
            summary: found.isEmpty ? "" : "Page \(trail.count + 1), newest first",
            newerQuery: trail.isEmpty ? nil : link(status, trail.dropLast()),
            olderQuery: found.count > rows.count ? rows.last.map { link(status, trail + [$0.id]) } : nil,
            isSearch: status != nil || !name.isEmpty || !project.isEmpty || !input.isEmpty,
            isUnset: isUnset
        )
    }

    static func row(_ process: ProcessSummary, _ now: Double) -> Row {
        let started = process.started.secondsSince1970
        return Row(
            id: process.displayID,
            shortID: ProcessFormat.shortID(process),
            path: ProcessFormat.path(process),
            processName: process.name,
            version: process.version,
            statusText: ProcessFormat.state(process).stateText,
            statusClass: ProcessFormat.state(process).stateClass,
            reason: Format.short(process.reason ?? "", 200),
            project: process.project ?? "",
            started: Format.time(started, now: now),
            took: Format.duration(max(0, (process.ended?.secondsSince1970 ?? now) - started))
        )
    }

    private func link(_ status: ProcessState.Status?, _ trail: [String] = []) -> String {
        var fields = trail.map { (key: "at", value: $0) }
        if let status { fields.append(("status", status.rawValue)) }
        if !name.isEmpty { fields.append(("name", name)) }
        if !project.isEmpty { fields.append(("project", project)) }
        if !input.isEmpty { fields.append(("input", input)) }
        return fields.isEmpty ? "?" : Format.query(fields)
    }

    private func chips(_ counts: [ProcessState.Status: Int]) -> [TasksPage.Chip] {
        [.init(chipText: "All", chipClass: "", chipQuery: link(nil), isCurrent: status == nil)]
            + ProcessState.Status.allCases.map { one in
                .init(
                    chipText: one.rawValue,
                    chipClass: "",
                    chipCount: one == .completed ? nil : Format.count(counts[one] ?? 0),
                    chipQuery: link(one),
                    isCurrent: status == one
                )
            }
    }
}
