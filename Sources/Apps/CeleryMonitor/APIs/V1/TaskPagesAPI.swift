import CeleryProtocol
import ChardHistory
import ChardMonitorModel
import OrderedCollections

/// `GET /api/v1/tasks`: tasks in pages, over all that the history has.
enum TaskPagesAPI: API {
    static let path = "/api/v1/tasks"
    static let maxLimit = 1000
    private static let orders = TaskFilter.Order.allCases.map(\.rawValue).joined(separator: ", ")

    static let description = APIDescription(
        tag: "Tasks",
        summary: "List tasks with pagination",
        details:
            "Pass each page's `next` value as `after` until `next` is null. `warnings` says which tasks a "
            + "search by argument may have missed.",
        query: [
            .init(name: "after", text: "`next` from the previous page"),
            .init(name: "limit", type: "integer", text: "Page size, 1 to \(maxLimit) (default 100)"),
            .init(name: "state", text: "One or more of Celery's states, separated by commas"),
            .init(name: "name", text: "Task name (* is a wildcard)"),
            .init(name: "worker", text: "Worker name (* is a wildcard)"),
            .init(name: "queue", text: "Queue name (* is a wildcard)"), .init(name: "tenant", text: "Tenant"),
            .init(name: "id", text: "Task ID prefix"), .init(name: "root", text: "Root task ID"),
            .init(name: "from", type: "number", text: "Received at or after this Unix time"),
            .init(name: "to", type: "number", text: "Received at or before this Unix time"),
            .init(name: "text", text: "Words in the name, arguments, result or exception, or `argument=value`"),
            .init(name: "log", text: "Words in the task's log"),
            .init(name: "runtime", type: "number", text: "Minimum run time in seconds"),
            .init(name: "order", text: "\(orders). Prefix with - for descending order. The default is -received."),
        ],
        schema: .list(
            "tasks",
            of: TaskRecord.flowerSchema,
            more: [
                "next": ["type": ["string", "null"]], "total": ["type": ["integer", "null"]],
                "warnings": ["type": "array", "items": ["type": "string"]],
            ]
        ),
        refusals: [400: "invalid argument"]
    )

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer {
        let limit = try request.integer("limit") ?? 100
        guard (1...maxLimit).contains(limit) else { throw APIError.badRequest("limit must be from 1 to \(maxLimit)") }
        var filter = try filter(request)
        try filter.search(for: request.text("text"), redaction: monitor.redaction, signatures: monitor.signatures)
        let page = try await monitor.history.tasks(filter, after: request.text("after"), limit: limit)
        let children = try await monitor.history.children(of: page.tasks.map(\.id))
        let tasks = page.tasks.map { task -> CeleryValue in
            var task = task
            task.args = monitor.redaction.arguments(repr: task.args, of: task.name)
            var map = task.flowerMap(children: children[task.id] ?? [])
            map["queue"] = CeleryValue(task.queue)
            map["tenant"] = CeleryValue(task.tenant)
            return .map(map)
        }
        return .json([
            "tasks": .array(tasks), "next": CeleryValue(page.next), "total": CeleryValue(page.total),
            "warnings": .array(try await monitor.warnings(about: filter).map { .string($0) }),
        ])
    }

    private static func filter(_ request: APIRequest) throws -> TaskFilter {
        var filter = TaskFilter()
        let states = request.text("state")?.uppercased().split(separator: ",").map(String.init) ?? []
        // FAILED is a common slip for FAILURE, and an empty list would read as "no failures".
        filter.states = Set(states + states.flatMap { TaskPhase(rawValue: $0.lowercased())?.states ?? [] })
        filter.name = request.text("name")
        filter.worker = request.text("worker")
        filter.queue = request.text("queue")
        filter.tenant = request.text("tenant")
        filter.id = request.text("id")
        filter.root = request.text("root")
        filter.from = try request.number("from")
        filter.to = try request.number("to")
        filter.log = request.text("log")
        filter.minimalRuntime = try request.number("runtime")
        guard var key = request.text("order") else { return filter }
        filter.isDescending = key.hasPrefix("-")
        if filter.isDescending { key.removeFirst() }
        guard let order = TaskFilter.Order(rawValue: key) else {
            throw APIError.badRequest("order must be one of \(orders)")
        }
        filter.order = order
        return filter
    }
}
