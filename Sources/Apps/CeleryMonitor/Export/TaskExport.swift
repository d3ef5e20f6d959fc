import ChardHistory
import ChardMonitorModel
import HTTPTypes
import Hummingbird
import NIOCore

/// `GET /tasks.csv`: the tasks of a search, with the same query as the Tasks page.
struct TaskExport: Sendable {
    let monitor: Monitor
    var limit = Self.maxTasks

    static let path = "/tasks.csv"
    static let maxTasks = 50_000
    private static let pageSize = 500

    private static let header = [
        "id", "name", "state", "args", "kwargs", "result", "exception", "received", "started", "ended", "runtime",
        "retries", "worker", "queue", "tenant", "eta", "root_id", "parent_id",
    ]

    var endpoint: Endpoint {
        Endpoint(method: .get, path: Self.path, role: .viewer) { request, _ in
            let search = try Self.search(request.uri.query ?? "")
            // The filter is made before the response starts, so that an invalid search gets an error page.
            let filter = try monitor.filter(of: search, now: Format.now)
            let body = ResponseBody { writer in
                try await write(filter, in: search.phase) { try await writer.write(ByteBuffer(string: $0)) }
                try await writer.finish(nil)
            }
            let headers: HTTPFields = [
                .contentType: "text/csv; charset=utf-8",
                .cacheControl: "no-store",
                .contentDisposition: "attachment; filename=\"tasks.csv\"",
            ]
            return Response(status: .ok, headers: headers, body: body)
        }
    }

    /// Rejects what the search would ignore, because the export would then have tasks that nobody asked for.
    static func search(_ query: String) throws(PageError) -> TaskSearch {
        let form = ActionForm(FormFields.decode(query))
        if let unknown = form.fields.first(where: { !TaskSearch.parameters.contains($0.key) }) {
            let allowed = TaskSearch.parameters.joined(separator: ", ")
            throw .badRequest("The export has no parameter \(Format.short(unknown.key, 60)). Use \(allowed).")
        }
        if let since = form.value("since"), TimeRange(rawValue: since) == nil {
            throw .badRequest("since must be one of \(TimeRange.allCases.map(\.rawValue).joined(separator: ", ")).")
        }
        return TaskSearch(form.values)
    }

    /// Reads one page at a time, so a slow download holds neither much memory nor the history.
    func write(_ filter: TaskFilter, in phase: TaskPhase?, to send: (String) async throws -> Void) async throws {
        try await send(CSV.start + CSV.line(Self.header))

        let rules = monitor.phaseRules()
        var count = 0
        var next = String?.none
        repeat {
            let size = min(Self.pageSize, limit - count)
            let page = try await monitor.history.tasks(filter, in: phase, rules, after: next, limit: size).page
            try await send(page.tasks.map { CSV.line(cells(of: $0, rules)) }.joined())
            count += page.tasks.count
            next = page.next
        } while next != nil && count < limit

        guard next != nil else { return }
        let note = "The export stops at \(Format.number(limit, "task")). Narrow the search to get the rest."
        try await send(CSV.line([note] + Self.header.dropFirst().map { _ in nil }))
    }

    private func cells(of task: TaskRecord, _ rules: PhaseRules) -> [String?] {
        func time(_ seconds: Double?) -> String? { Format.time(seconds)?.iso }
        let phase = rules.phase(of: task)
        // The texts are redacted again, because `monitor.redact` or the known signatures may have changed since the
        // task was stored.
        let args = monitor.redaction.arguments(repr: task.args, of: task.name)
        let texts = [args] + [task.kwargs, task.result, task.exception].map { monitor.redaction.text($0) }
        let times = [task.received ?? task.sent, task.started, task.ended].map(time)
        let runtime = task.runtime.map { "\(($0 * 10_000).rounded() / 10_000)" }
        let identity: [String?] = [task.id, task.name, phase == .other ? task.state : phase.title]
        let rest = [
            runtime, "\(task.retries)", task.worker, task.queue, task.tenant, task.eta, task.rootID, task.parentID,
        ]
        return identity + texts + times + rest
    }
}
