import CeleryProtocol
import CeleryWorker
import ChardDurableProcesses
import ChardMonitorModel
import HTTPTypes
import OrderedCollections
import ProcessEngine

/// `POST /api/v1/processes`: starts a process.
enum ProcessStartAPI: API {
    static let method = HTTPRequest.Method.post
    static let path = "/api/v1/processes"
    private static let fields: CeleryMap = [
        "name": ["type": "string"],
        "input": ["type": "object"],
        "version": ["type": "string"],
        "project": ["type": "string"],
        "id": ["type": "string"],
        "signal": ProcessBody.schema(ProcessSignalAPI.fields, required: ["name"]),
    ]
    static let description = APIDescription(
        tag: "Processes",
        summary: "Start a process",
        details: """
            With id, the request is idempotent: repeating it returns the same process. With id and signal, the process \
            receives the signal, and is started first if it does not exist.
            """,
        body: .init(schema: ProcessBody.schema(fields, required: ["name"]), isRequired: true),
        schema: .schema([("id", "string")]),
        refusals: [
            400: "the body or the input is invalid, or no such definition is published",
            409: "the ID belongs to a process with another name, project or input",
            503: ProcessAPIs.outage,
        ]
    )

    static func auditNote(_ request: APIRequest) -> (subject: String, details: String) {
        let body = try? JSONParser.parse(request.body)
        return (body?["id"]?.stringValue ?? "", body?["name"]?.stringValue ?? "")
    }

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer {
        let (start, requestedID) = try parse(request)
        do {
            let (id, isNew) = try await monitor.withProcessEngine { engine in
                // Repeating or signalling the start of somebody else's process must not reveal its output.
                let isNew = if let requestedID { try await engine.summary(of: requestedID) == nil } else { true }
                return (try await engine.start(start, id: requestedID), isNew)
            }
            if isNew { await monitor.recordSender(request.identity, of: [ProcessAPIs.senderKey(id)]) }
            return .json(["id": .string(id)])
        } catch let conflict as ProcessConflict {
            throw APIError(.conflict, "\(conflict)")
        } catch let error where error is ProcessRefusal || error is TemplateError {
            throw APIError.badRequest("\(error)")
        }
    }

    private static func parse(_ request: APIRequest) throws(APIError) -> (start: ProcessStart, id: String?) {
        let body = try ProcessBody(request, fields)
        var start = ProcessStart(try body.required("name"), project: try body.text("project"))
        start.input = try body.map("input") ?? [:]
        if let text = try body.text("version") {
            start.version = VersionRange(text)
            if start.version == nil { throw .badRequest("version must be a version or a range, such as ^2") }
        }

        let id = try body.id()
        if let map = try body.map("signal") {
            guard id != nil else { throw .badRequest("signal requires id, to find an existing process") }
            let signal = try ProcessBody(map, ProcessSignalAPI.fields, prefix: "signal.")
            start.signal = (try signal.required("name"), signal.value, try signal.id())
        }
        return (start, id)
    }
}

/// An endpoint that applies one command to a process and returns its new status.
protocol ProcessCommandAPI: API {
    /// The endpoint's summary in the OpenAPI document.
    static var summary: String { get }
    /// The JSON Schema of each field of the body.
    static var fields: CeleryMap { get }
    /// The required field that names a step or a signal.
    static var target: String? { get }

    /// Makes the command from the body of a request by the user `who`.
    static func command(_ body: ProcessBody, by who: String) throws(APIError) -> ProcessCommand
}

extension ProcessCommandAPI {
    static var method: HTTPRequest.Method { .post }
    static var description: APIDescription {
        APIDescription(
            tag: "Processes",
            summary: summary,
            path: ProcessAPIs.id,
            body: .init(
                schema: ProcessBody.schema(fields, required: target.map { [$0] } ?? []),
                isRequired: target != nil
            ),
            schema: .schema([("id", "string"), ("status", "string")]),
            refusals: [
                400: "the body is invalid, or names a step or signal that the process does not have",
                404: ProcessAPIs.missing,
                409: "the state of the process does not allow this",
                503: ProcessAPIs.outage,
            ]
        )
    }

    static func auditNote(_ request: APIRequest) -> (subject: String, details: String) {
        let details = (try? JSONParser.parse(request.body))?[target ?? "reason"]?.stringValue
        return (request.parameters["id"] ?? "", details ?? "")
    }

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer {
        let id = try request.parameter("id")
        let command = try command(try ProcessBody(request, fields), by: request.identity.name)
        let (summary, definition) = try await monitor.definition(of: id)
        try check(command, against: definition, by: request.identity, approvers: monitor.settings.access.approvers)
        do {
            let status = try await monitor.withProcessEngine { try await $0.perform(command, on: id) }
            return .json(["id": .string(summary.displayID), "status": .string(status.rawValue)])
        } catch let refusal as ProcessRefusal {
            throw APIError(.conflict, "\(refusal)")
        }
    }

    /// Rejects a command that cannot succeed in any state of the process.
    private static func check(
        _ command: ProcessCommand,
        against definition: ProcessDefinition,
        by identity: Identity,
        approvers: Approvers
    ) throws(APIError) {
        func unknown(_ kind: String, name: String, validNames: [String]) -> APIError {
            let hint = validNames.isEmpty ? "" : "; use \(validNames.joined(separator: ", "))"
            return .badRequest("\(definition.title) has no \(kind) \(Format.short(name, 60))\(hint)")
        }
        switch command {
        case .signal(let name, _, _):
            let signals = definition.steps.filter { $0.kind == "signal" }.compactMap(\.target)
            guard signals.contains(name) else { throw unknown("signal", name: name, validNames: signals) }
        case .approve(let step, _, _), .reject(let step, _, _):
            guard case .approval(let role) = definition[step]?.work else {
                let approvalSteps = definition.steps.filter { $0.kind == "approval" }.map(\.name)
                throw unknown("approval step", name: step, validNames: approvalSteps)
            }
            if let denial = approvers.denial(of: identity, for: role) { throw APIError(.forbidden, denial) }
        default: break
        }
    }
}

/// `POST /api/v1/processes/:id/signal`: sends a signal to a process.
enum ProcessSignalAPI: ProcessCommandAPI {
    static let path = "/api/v1/processes/:id/signal"
    static let summary = "Send a signal to a process; signals with the same id count once"
    static let fields: CeleryMap = ["name": ["type": "string"], "value": [:], "id": ["type": "string"]]
    static let target: String? = "name"

    static func command(_ body: ProcessBody, by who: String) throws(APIError) -> ProcessCommand {
        .signal(try body.required("name"), body.value, id: try body.id())
    }
}

/// `POST /api/v1/processes/:id/cancel`: cancels a process.
enum ProcessCancelAPI: ProcessCommandAPI {
    static let path = "/api/v1/processes/:id/cancel"
    static let summary = "Cancel a process and compensate its finished steps"
    static let fields: CeleryMap = ["reason": ["type": "string"]]
    static let target: String? = nil

    static func command(_ body: ProcessBody, by who: String) throws(APIError) -> ProcessCommand {
        .cancel(by: who, reason: try body.text("reason"))
    }
}

/// `POST /api/v1/processes/:id/approve`: approves a step.
enum ProcessApproveAPI: ProcessCommandAPI {
    static let path = "/api/v1/processes/:id/approve"
    /// The route admits viewers, because a viewer can be an approver. `Approvers` then checks the user.
    static let role = Role.viewer
    static let summary = "Approve a step, as an approver of its role or, if there are no approvers, as an operator"
    static let fields: CeleryMap = ["step": ["type": "string"], "comment": ["type": "string"]]
    static let target: String? = "step"

    static func command(_ body: ProcessBody, by who: String) throws(APIError) -> ProcessCommand {
        .approve(step: try body.required("step"), by: who, comment: try body.text("comment"))
    }
}

/// `POST /api/v1/processes/:id/reject`: rejects a step.
enum ProcessRejectAPI: ProcessCommandAPI {
    static let path = "/api/v1/processes/:id/reject"
    static let role = ProcessApproveAPI.role
    static let summary = "Reject a step, as an approver of its role or, if there are no approvers, as an operator"
    static let fields = ProcessApproveAPI.fields
    static let target: String? = "step"

    static func command(_ body: ProcessBody, by who: String) throws(APIError) -> ProcessCommand {
        .reject(step: try body.required("step"), by: who, comment: try body.text("comment"))
    }
}
