import CeleryWorker
import ChardDurableProcesses
import ChardMonitorModel
import Foundation
import ProcessEngine

/// The list of durable processes, with filters and pages.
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
        /// The names of all definitions, for the filter.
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
        /// Whether any filter is set.
        var isSearch: Bool
        /// Whether no process database is configured.
        var isUnset: Bool
    }

    /// What the page reads from the process database.
    private struct Listing: Sendable {
        /// The processes of this page, and one more if there is another page.
        var processes: [ProcessSummary] = []
        var approvals: [WaitingApproval] = []
        var counts: [ProcessState.Status: Int] = [:]
        var names: [String] = []
    }

    static let path = "/processes"
    static let template = "processes"
    static let section: Section? = .processes
    private static let perPage = 50
    private static let maxApprovals = 100
    private static let maxTrail = 40
    private static let maxReasonLength = 200

    private let name: String
    private let project: String
    /// A condition on the input, such as `order_id=7`.
    private let input: String
    private let status: ProcessState.Status?
    /// The last process of each previous page.
    private let trail: [String]

    init(_ request: PageRequest) throws(PageError) {
        name = request.value("name")?.trimmingCharacters(in: .whitespaces) ?? ""
        project = request.value("project")?.trimmingCharacters(in: .whitespaces) ?? ""
        input = request.value("input")?.trimmingCharacters(in: .whitespaces) ?? ""
        status = request.value("status").flatMap(ProcessState.Status.init)
        trail = request.values("at").suffix(Self.maxTrail)
    }

    var topics: Set<Topic> { [.every(seconds: 3)] }

    func model(_ monitor: Monitor) async throws -> Model {
        guard monitor.processes != nil else { return model(of: Listing(), isUnset: true) }
        do {
            return model(of: try await monitor.withProcessEngine { try await read(from: $0, monitor: monitor) })
        } catch PageError.notFound {
            return model(of: Listing())
        }
    }

    private var filter: ProcessFilter {
        var filter = ProcessFilter()
        if !name.isEmpty { filter.name = name }
        if !project.isEmpty { filter.project = project }
        if let condition = InputCondition(input) { filter.inputs = [condition] }
        if let status { filter.statuses = [status] }
        return filter
    }

    private func read(from engine: ProcessEngine, monitor: Monitor) async throws -> Listing {
        var last: ProcessSummary?
        if let id = trail.last { last = try await engine.summary(of: id) }
        let processes = try await monitor.redacted(engine).processes(filter, after: last, limit: Self.perPage + 1)
        return Listing(
            processes: try await engine.withApprovals(processes),
            approvals: try await engine.approvals(limit: Self.maxApprovals + 1),
            counts: try await engine.counts(),
            names: try await engine.names()
        )
    }

    private func model(of listing: Listing, isUnset: Bool = false) -> Model {
        let now = Format.now
        let rows = listing.processes.prefix(Self.perPage)
        let hasOlder = listing.processes.count > rows.count
        return Model(
            chips: chips(listing.counts),
            approvalsText: Self.approvalsText(count: listing.approvals.count),
            rows: rows.map { Self.row($0, now) },
            names: listing.names,
            nameWords: name,
            projectWords: project,
            inputWords: input,
            inputProblem: inputProblem,
            stateWord: status?.rawValue,
            summary: listing.processes.isEmpty ? "" : "Page \(trail.count + 1), newest first",
            newerQuery: trail.isEmpty ? nil : link(status: status, trail: trail.dropLast()),
            olderQuery: hasOlder ? rows.last.map { link(status: status, trail: trail + [$0.id]) } : nil,
            isSearch: status != nil || !name.isEmpty || !project.isEmpty || !input.isEmpty,
            isUnset: isUnset
        )
    }

    private var inputProblem: String? {
        if input.isEmpty || InputCondition(input) != nil { return nil }
        return "Search for an input by its name and value, as in order_id=7."
    }

    private static func approvalsText(count: Int) -> String? {
        if count == 0 { return nil }
        if count > maxApprovals { return "More than \(maxApprovals) approvals are pending." }
        return "\(Format.number(count, "approval is", "approvals are")) pending."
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
            reason: Format.short(process.reason ?? "", maxReasonLength),
            project: process.project ?? "",
            started: Format.time(started, now: now),
            took: Format.duration(max(0, (process.ended?.secondsSince1970 ?? now) - started))
        )
    }

    private func link(status: ProcessState.Status?, trail: [String] = []) -> String {
        var fields = trail.map { (key: "at", value: $0) }
        if let status { fields.append(("status", status.rawValue)) }
        if !name.isEmpty { fields.append(("name", name)) }
        if !project.isEmpty { fields.append(("project", project)) }
        if !input.isEmpty { fields.append(("input", input)) }
        return fields.isEmpty ? "?" : Format.query(fields)
    }

    /// One chip for all processes, and one for each status.
    private func chips(_ counts: [ProcessState.Status: Int]) -> [TasksPage.Chip] {
        let all = TasksPage.Chip(chipText: "All", chipClass: "", chipQuery: link(status: nil), isCurrent: status == nil)
        let byStatus = ProcessState.Status.allCases.map { choice in
            TasksPage.Chip(
                chipText: choice.rawValue,
                chipClass: "",
                chipCount: choice == .completed ? nil : Format.count(counts[choice] ?? 0),
                chipQuery: link(status: choice),
                isCurrent: status == choice
            )
        }
        return [all] + byStatus
    }
}
