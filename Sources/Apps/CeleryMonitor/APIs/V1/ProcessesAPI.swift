import CeleryProtocol
import CeleryWorker
import ChardDurableProcesses
import ChardMonitorModel
import OrderedCollections
import ProcessEngine

/// `GET /api/v1/processes`: one page of processes, and the pending approvals.
enum ProcessesAPI: API {
    static let path = "/api/v1/processes"
    static let description = APIDescription(
        tag: "Processes",
        summary: "List processes, newest first, and the pending approvals",
        details: """
            If next is not null, pass it as cursor with the same filters to get the next page. The filters do not \
            apply to approvals: these are the oldest ones, up to 100 or limit, whichever is larger.
            """,
        query: [
            .init(name: "name", text: "Only processes with this name."),
            .init(name: "version", text: "Only this version of the definition. Requires name."),
            .init(name: "project", text: "Only this project."),
            .init(name: "status", text: "Only these statuses, separated by commas."),
            .init(name: "where", text: "Only processes with this input, such as customer_id=42. Can be repeated."),
            .init(name: "parent", text: "Only the subprocesses of the process with this ID."),
            .init(name: "started_after", text: "Only processes started at or after this time (ISO 8601)."),
            .init(name: "started_before", text: "Only processes started before this time (ISO 8601)."),
            .init(name: "limit", type: "integer", text: "The page size, from 1 to 1000. Default: 100."),
            .init(name: "cursor", text: "The value of next on the previous page."),
        ],
        schema: .list(
            "processes",
            of: .schema(ProcessSummary.members),
            more: [
                "next": ["type": ["string", "null"]],
                "approvals": ["type": "array"],
                "more_approvals": ["type": "boolean"],
            ]
        ),
        refusals: [400: "a parameter is unknown or invalid", 404: "nothing is published yet", 503: ProcessAPIs.outage]
    )

    private static let defaultLimit = 100
    private static let maxLimit = 1000
    private static let maxInputConditions = 20

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer {
        let filter = try filter(request)
        let limit = try request.integer("limit") ?? defaultLimit
        guard (1...maxLimit).contains(limit) else { throw APIError.badRequest("limit must be 1 to \(maxLimit)") }
        let maxApprovals = max(defaultLimit, limit)

        // Each list is read with one extra entry, which shows whether there are more.
        let (processes, approvals) = try await monitor.withProcessEngine { engine in
            var last: ProcessSummary?
            if let cursor = request.text("cursor") {
                last = try await engine.summary(of: cursor)
                if last == nil { throw APIError.badRequest("the cursor is invalid or has expired; start without it") }
            }
            return (
                try await monitor.redacted(engine).processes(filter, after: last, limit: limit + 1),
                try await engine.approvals(limit: maxApprovals + 1)
            )
        }
        let approvers = monitor.settings.access.approvers
        return .json([
            "processes": .array(processes.prefix(limit).map { .map($0.fields) }),
            "next": CeleryValue(processes.count > limit ? processes[limit - 1].id : nil),
            "approvals": .array(approvals.prefix(maxApprovals).map { json(of: $0, approvers: approvers) }),
            "more_approvals": .bool(approvals.count > maxApprovals),
        ])
    }

    /// Rejects parameters that are unknown, repeated or empty.
    private static func validateParameters(of request: APIRequest) throws(APIError) {
        let allowed = description.query.map(\.name)
        for (key, _) in request.arguments {
            guard allowed.contains(key) else {
                throw .badRequest("unknown parameter \(Format.short(key, 60)); use \(allowed.joined(separator: ", "))")
            }
            guard key == "where" || request.arguments.count(where: { $0.key == key }) == 1 else {
                throw .badRequest("\(key) can be given only once")
            }
            guard key == "cursor" || request.text(key) != nil else { throw .badRequest("\(key) is empty") }
        }
    }

    private static func filter(_ request: APIRequest) throws(APIError) -> ProcessFilter {
        try validateParameters(of: request)

        var filter = ProcessFilter()
        filter.name = request.text("name")
        filter.project = request.text("project")
        filter.version = request.text("version")
        if let version = filter.version, filter.name == nil || SemanticVersion(version) == nil {
            throw .badRequest("version must be an exact version such as 2.1.0, and requires name")
        }
        filter.parent = request.arguments.first { $0.key == "parent" }.map { ProcessID.of(task: $0.value) }
        filter.statuses.formUnion(try statuses(request))
        filter.inputs = try inputConditions(request)
        filter.startedAfter = try time("started_after", in: request)
        filter.startedBefore = try time("started_before", in: request)
        return filter
    }

    private static func statuses(_ request: APIRequest) throws(APIError) -> Set<ProcessState.Status> {
        var statuses: Set<ProcessState.Status> = []
        for word in request.text("status")?.split(separator: ",", omittingEmptySubsequences: false) ?? [] {
            guard let status = ProcessState.Status(rawValue: String(word)) else {
                let allowed = ProcessState.Status.allCases.map(\.rawValue).joined(separator: ", ")
                throw .badRequest("unknown status \"\(Format.short(String(word), 60))\"; use \(allowed)")
            }
            statuses.insert(status)
        }
        return statuses
    }

    private static func inputConditions(_ request: APIRequest) throws(APIError) -> [InputCondition] {
        var conditions: [InputCondition] = []
        for (key, text) in request.arguments where key == "where" {
            guard let condition = InputCondition(text), conditions.count < maxInputConditions else {
                throw .badRequest("where must name an input and its value, as in customer_id=42, at most 20 times")
            }
            conditions.append(condition)
        }
        return conditions
    }

    private static func time(_ name: String, in request: APIRequest) throws(APIError) -> Timestamp? {
        guard let text = request.text(name) else { return nil }
        guard let time = Timestamp(iso: text) else {
            throw .badRequest("\(name) must be a time such as 2030-01-01T09:00:00Z; encode a + as %2B")
        }
        return time
    }

    private static func json(of approval: WaitingApproval, approvers: Approvers) -> CeleryValue {
        [
            "process": .string(approval.process.displayID),
            "name": .string(approval.process.name),
            "step": .string(approval.step),
            "role": CeleryValue(approval.role),
            "approvers": CeleryValue(approvers.roles.isEmpty ? nil : approval.role.map(approvers.text)),
            "since": .string(approval.since.iso),
            "until": CeleryValue(approval.until?.iso),
        ]
    }
}

/// `GET /api/v1/processes/:id`: one process with its steps and its output.
enum ProcessAPI: API {
    static let path = "/api/v1/processes/:id"
    static let description = APIDescription(
        tag: "Processes",
        summary: "Get a process with its input, steps and output",
        details: "Values whose names match monitor.redact are replaced with ***, except in the output for its starter.",
        path: ProcessAPIs.id,
        schema: schema,
        refusals: [404: ProcessAPIs.missing, 503: ProcessAPIs.outage]
    )

    private static var schema: CeleryValue {
        let members = [("parent", "string?"), ("error_type", "string?"), ("input", "object"), ("steps", "object")]
        var schema = CeleryValue.schema(ProcessSummary.members + members).mapValue ?? [:]
        var properties = schema["properties"]?.mapValue ?? [:]
        properties["output"] = ["description": "Any JSON value. Null until the process has completed."]
        schema["properties"] = .map(properties)
        return .map(schema)
    }

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer {
        let id = try request.parameter("id")
        let isStarter = await !monitor.redaction(ofResult: ProcessAPIs.senderKey(id), for: request.identity).isEnabled
        let (details, parent, output) = try await monitor.withProcessEngine { engine in
            guard let details = try await monitor.redacted(engine).process(id) else { throw ProcessMissing(id: id) }
            // Whoever started the process gets its output without redaction.
            let unredacted = isStarter && details.summary.status.isOver ? try await engine.process(id) : nil
            return (details, try await engine.parentID(of: details.summary), (unredacted ?? details).state.output)
        }

        var fields = details.summary.fields
        fields["parent"] = CeleryValue(parent)
        fields["error_type"] = CeleryValue(details.state.errorType?.name)
        fields["input"] = .map(details.state.input)
        fields["output"] = output
        fields["steps"] = .map(CeleryMap(uniqueKeysWithValues: details.steps.map { ($0.name, $0.json) }))
        return .json(.map(fields))
    }
}

extension ProcessSummary {
    /// The names and JSON types of `fields`.
    fileprivate static let members = [
        ("id", "string"),
        ("name", "string"),
        ("version", "string"),
        ("project", "string?"),
        ("status", "string"),
        ("reason", "string?"),
        ("started", "string"),
        ("ended", "string?"),
    ]

    fileprivate var fields: CeleryMap {
        [
            "id": .string(displayID),
            "name": .string(name),
            "version": .string(version),
            "project": CeleryValue(project),
            "status": .string(status.rawValue),
            "reason": CeleryValue(reason),
            "started": .string(started.iso),
            "ended": CeleryValue(ended?.iso),
        ]
    }
}

/// Texts that the descriptions of the process endpoints share.
enum ProcessAPIs {
    /// The key under which the user who started a process is recorded. It has a prefix, because a task can have the
    /// same ID.
    static func senderKey(_ id: String) -> String { "process:" + ProcessID.of(task: id) }

    static let id = ["id": "The process ID, percent-encoded."]
    static let missing = "no process has this ID"
    static let outage = "processes.url is not set, or the process database is unavailable"
}
