import CeleryProtocol
import ChardHistory
import ChardMonitorModel
import OrderedCollections

/// `GET /api/v1/task-names`: the ranking of task names.
enum TaskNamesAPI: API {
    static let path = "/api/v1/task-names"
    static let description = APIDescription(
        tag: "Tasks",
        summary: "Rank task names by runs, failures, run time, CPU time or memory",
        details: "Times are in seconds and memory is in bytes. A figure that no worker has measured is null.",
        query: [TimeRange.parameter, .init(name: "sort", text: "One of \(sorts). The default is `runtime`.")],
        schema: .list("names", of: .schema(TaskNameTotals.members), more: ["from": ["type": "number"]]),
        refusals: [400: "The range or the order is unknown."]
    )
    private static let sorts = TaskNameRanking.allCases.map(\.rawValue).joined(separator: ", ")

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer {
        let range = try TimeRange(request)
        let now = Format.now
        guard let ranking = TaskNameRanking(rawValue: request.text("sort") ?? TaskNameRanking.standard.rawValue) else {
            throw APIError.badRequest("sort must be one of \(sorts)")
        }
        let names = ranking.sorted(try await monitor.history.taskNameTotals(of: range, now: now))
        return .json(["from": .double(range.start(now: now)), "names": .array(names.map { .map($0.fields) })])
    }
}

/// `GET /api/v1/task-names/NAME`: the figures of one task name.
enum TaskNameAPI: API {
    static let path = "/api/v1/task-names/:name"
    static let description = APIDescription(
        tag: "Tasks",
        summary: "Get a task name's figures, and its failures by cause and by worker",
        details: "`queue_time` includes the time in the broker, and covers `queue_time_runs` of the `started` runs. "
            + "`waiting` is only the time in the worker. `options` and `flow` are null without a Chard worker.",
        path: ["name": "The task name, percent-encoded."],
        query: [TimeRange.parameter],
        schema: .schema(
            TaskNameTotals.members + [
                ("from", "number"),
                ("started", "integer"),
                ("running", "integer"),
                ("waiting", "object?"),
                ("queue_time", "object?"),
                ("queue_time_runs", "integer"),
                ("causes", "array"),
                ("workers", "array"),
                ("options", "object?"),
                ("flow", "object?"),
            ],
            items: [
                "causes": .schema([
                    ("exception", "string?"),
                    ("failed", "integer"),
                    ("retried", "integer"),
                    ("first", "number"),
                    ("last", "number"),
                    ("task_id", "string?"),
                ]),
                "workers": .schema([
                    ("worker", "string?"),
                    ("app_version", "string?"),
                    ("succeeded", "integer"),
                    ("failed", "integer"),
                    ("retried", "integer"),
                ]),
            ]
        ),
        refusals: [400: "The range is unknown.", 404: "Neither a worker nor the history knows the name."]
    )

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer {
        let name = try request.parameter("name")
        let history = monitor.history
        let from = try TimeRange(request).start(now: Format.now)
        guard try await history.knows(name: name) || !monitor.catalog.workers(of: name).isEmpty else {
            throw APIError.notFound("Unknown task name '\(Format.short(name, 255))'")
        }

        let totals = try await history.totals(ofName: name, from: from)
        let task = monitor.catalog.description(of: name)
        var fields = totals.fields
        fields["from"] = .double(from)
        fields["started"] = .int(totals.bucket.started)
        fields["running"] = .int(try await history.runningTasks(ofName: name, limit: 0).count)
        fields["waiting"] = CeleryValue(totals.bucket.waiting)
        fields["queue_time"] = CeleryValue(totals.bucket.queueTime)
        fields["queue_time_runs"] = .int(totals.bucket.queueTimeRuns)
        fields["causes"] = .array(try await history.failures(ofName: name, from: from).map(cause))
        fields["workers"] = .array(try await history.attemptsByWorker(ofName: name, from: from).sorted().map(worker))
        fields["options"] = task.map { CeleryValue.map($0.options) } ?? CeleryValue.null
        fields["flow"] = task.map { CeleryValue.map($0.flow) } ?? CeleryValue.null
        return .json(.map(fields))
    }

    private static func cause(_ group: FailureGroup) -> CeleryValue {
        [
            "exception": group.exception.isEmpty ? .null : .string(group.exception),
            "failed": .int(group.count),
            "retried": .int(group.retried),
            "first": .double(group.first),
            "last": .double(group.last),
            "task_id": group.exampleID.isEmpty ? .null : .string(group.exampleID),
        ]
    }

    private static func worker(_ entry: WorkerAttempts) -> CeleryValue {
        [
            "worker": CeleryValue(entry.worker),
            "app_version": CeleryValue(entry.version),
            "succeeded": .int(entry.attempts.succeeded),
            "failed": .int(entry.attempts.failed),
            "retried": .int(entry.attempts.retried),
        ]
    }
}

extension TaskNameTotals {
    /// The names and JSON types of `fields`.
    fileprivate static let members = [
        ("name", "string"),
        ("succeeded", "integer"),
        ("failed", "integer"),
        ("retried", "integer"),
        ("runtime", "object?"),
        ("total_runtime", "number?"),
        ("cpu_time", "number?"),
        ("cpu_runs", "integer"),
        ("memory_growth", "number?"),
        ("memory_runs", "integer"),
        ("memory_peak", "integer?"),
        ("out_of_memory", "integer?"),
    ]

    fileprivate var fields: CeleryMap {
        let usage = bucket.usage
        return [
            "name": .string(name),
            "succeeded": .int(bucket.succeeded),
            "failed": .int(bucket.failed),
            "retried": .int(bucket.retried),
            "runtime": CeleryValue(bucket.runtime),
            "total_runtime": CeleryValue(bucket.work),
            "cpu_time": CeleryValue(usage.cpuTime),
            "cpu_runs": .int(usage.cpuRuns),
            "memory_growth": CeleryValue(usage.memoryGrowth),
            "memory_runs": .int(usage.memoryRuns),
            "memory_peak": CeleryValue(usage.memoryPeak),
            "out_of_memory": CeleryValue(usage.outOfMemory),
        ]
    }
}

extension TimeRange {
    private static let names = allCases.map(\.rawValue).joined(separator: ", ")
    fileprivate static let parameter = APIDescription.Parameter(
        name: "range",
        text: "One of \(names). The default is `1h`."
    )

    /// Reads the parameter `range`, whose default is an hour.
    fileprivate init(_ request: APIRequest) throws(APIError) {
        guard let range = TimeRange(rawValue: request.text("range") ?? Self.hour.rawValue) else {
            throw .badRequest("range must be one of \(Self.names)")
        }
        self = range
    }
}
