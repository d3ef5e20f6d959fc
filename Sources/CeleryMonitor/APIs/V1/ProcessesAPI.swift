import CeleryProtocol
import CeleryWorker
import ChardDurableProcesses
import HTTPTypes
import ProcessEngine

/// `GET /api/v1/processes`: the newest processes, and the decisions that somebody waits for.
enum ProcessesAPI: API {
    static let method = HTTPRequest.Method.get
    static let path = "/api/v1/processes"
    static let description = APIDescription(
        tag: "Processes",
        summary: "The newest 100 processes, and the decisions that are waited for",
        schema: .list(
            "processes",
            of: .schema([
                ("id", "string"), ("name", "string"), ("version", "string"), ("project", "string?"),
                ("status", "string"),
                ("reason", "string?"), ("started", "string"), ("ended", "string?"),
            ]),
            more: ["approvals": ["type": "array"]]
        ),
        refusals: [503: "no database for processes is named, or it is away"]
    )

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer {
        let (processes, approvals) = try await monitor.asking { engine in
            (try await engine.processes(limit: 100), try await engine.approvals())
        }
        let approvers = monitor.settings.access.approvers
        return .json([
            "processes": .array(processes.map(value)),
            "approvals": .array(
                approvals.map { approval in
                    [
                        "process": .string(approval.process.id), "name": .string(approval.process.name),
                        "step": .string(approval.step), "role": CeleryValue(approval.role),
                        "approvers": CeleryValue(
                            approvers.roles.isEmpty ? nil : approval.role.map(approvers.text)
                        ), "since": .string(approval.since.iso), "until": CeleryValue(approval.until?.iso),
                    ]
                }
            ),
        ])
    }

    private static func value(_ process: ProcessSummary) -> CeleryValue {
        [
            "id": .string(process.id), "name": .string(process.name), "version": .string(process.version),
            "project": CeleryValue(process.project), "status": .string(process.status.rawValue),
            "reason": CeleryValue(process.reason), "started": .string(process.started.iso),
            "ended": CeleryValue(process.ended?.iso),
        ]
    }
}

/// `POST /api/v1/processes`: starts one.
enum ProcessStartAPI: API {
    static let method = HTTPRequest.Method.post
    static let path = "/api/v1/processes"
    static let description = APIDescription(
        tag: "Processes",
        summary: "Start a process",
        body: .init(
            schema: [
                "type": "object", "required": ["name"],
                "properties": [
                    "name": ["type": "string"], "input": ["type": "object"], "version": ["type": "string"],
                    "project": ["type": "string"],
                ],
            ]
        ),
        schema: .schema([("id", "string")]),
        refusals: [400: "there is no such process, or its input is wrong", 503: "the database is away"]
    )

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer {
        guard let body = try? JSONParser.parse(request.body), let name = body["name"]?.stringValue, !name.isEmpty else {
            throw APIError.badRequest("the body must be a JSON object with the name of a process")
        }
        guard let input = (body["input"] ?? .map([:])).mapValue else {
            throw APIError.badRequest("input must be an object")
        }
        var range: VersionRange?
        if let text = body["version"]?.stringValue {
            range = VersionRange(text)
            if range == nil { throw APIError.badRequest("\"\(text)\" is no range of versions, such as ^2") }
        }
        let start = ProcessStart(name, version: range, input: input, project: body["project"]?.stringValue)
        do {
            return .json(["id": .string(try await monitor.asking { try await $0.start(start) })])
        } catch let refusal as ProcessRefusal {
            throw APIError.badRequest("\(refusal)")
        }
    }
}
