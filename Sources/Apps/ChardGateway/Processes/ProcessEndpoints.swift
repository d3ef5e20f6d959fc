import CeleryWorker
import ProcessEngine

/// The endpoints below `/v1/processes`, which start, read, follow and control durable processes.
enum ProcessEndpoints {
    static let all = [start, list, get, events, signal, decide, cancel]

    private static let id = Parameter.path("id", "The ID of the process.", .string(length: 1...255))
    private static let name = Schema.string(length: 1...200)
    private static let note = Schema.string(length: 1...10_000)
    private static let commandResponses = [Endpoint.Response(200, "The process afterwards.", ProcessResource.schema)]

    private static let start = Endpoint(
        .post,
        "/v1/processes",
        id: "start_process",
        summary: "Start a durable process",
        parameters: [.idempotencyKey, .prefer],
        body: .named(
            "ProcessRequest",
            "A durable process to start.",
            .object([
                .required("process", name, "The name of a published definition."),
                .optional("version", name, "A version or a range, such as `^2`. Default: the latest release."),
                .optional("input", .jsonObject, "The input."),
                .optional("webhook", .string(length: 1...WebhookURL.maxLength), "The URL to notify when it ends."),
            ])
        ),
        responses: [
            .init(200, "The process has ended.", ProcessResource.schema),
            .init(202, "The process is stored.", ProcessResource.schema),
        ],
        problems: [.notFound, .keyReused]
    ) { request in
        let starter = try ProcessStarter(request)
        let started = try await starter.start()
        let details = try await waitForEnd(of: started, in: starter.processes, for: request)
        let status = details.summary.status.isOver ? 200 : 202
        return Reply(status, ProcessResource.full(details), location: "/v1/processes/\(details.summary.id)")
    }

    private static let list = Endpoint(
        .get,
        "/v1/processes",
        id: "list_processes",
        summary: "List the client's durable processes, newest first",
        parameters: [
            .query("process", "Only processes with this name."),
            .query("status", "Only processes with this status.", ProcessResource.status),
            .cursor,
            .limit,
        ],
        responses: [.init(200, "One page.", .page("ProcessPage", of: ProcessResource.summarySchema))],
        problems: [.notFound]
    ) { request in
        var filter = ProcessFilter()
        filter.name = request.parameters["process"]?.stringValue
        if let status = ProcessState.Status(rawValue: request["status"]) { filter.statuses = [status] }

        // One extra process shows whether there is a next page.
        let summaries = try await request.processes.list(filter, after: try request.cursor, limit: request.limit + 1)
        let page = summaries.prefix(request.limit)
        return .page(
            page.map { .map(ProcessResource.summary($0)) },
            next: summaries.count > page.count ? page.last?.id : nil
        )
    }

    private static let get = Endpoint(
        .get,
        "/v1/processes/{id}",
        id: "get_process",
        summary: "Get a durable process with its steps and output",
        parameters: [id, .prefer],
        responses: [.init(200, "The process.", ProcessResource.schema)],
        problems: [.notFound]
    ) { request in
        let processes = try request.processes
        let current = try await processes.require(request["id"])
        let details = try await waitForEnd(of: current, in: processes, for: request)
        return Reply(200, ProcessResource.full(details))
    }

    private static let events = Endpoint(
        .get,
        "/v1/processes/{id}/events",
        id: "stream_process_events",
        summary: "Stream the changes of a durable process until it ends",
        parameters: [id, .header("Last-Event-ID", "The ID of the last event that the client has received.")],
        responses: [
            .init(200, "`state` events, each with the whole process.", .string(), contentType: "text/event-stream"),
            .init(204, "The process has ended, and the client has its last event."),
        ],
        problems: [.notFound]
    ) { request in
        let processes = try request.processes
        let first = try await processes.require(request["id"])
        let lastEventID = request["Last-Event-ID"]
        if first.summary.status.isOver, lastEventID == first.eventID { return Reply(204) }

        return Reply(events: { stream in
            try await sendChanges(from: first, after: lastEventID, in: processes, to: stream)
        })
    }

    private static let signal = Endpoint(
        .post,
        "/v1/processes/{id}/signal",
        id: "signal_process",
        summary: "Send a signal to a durable process",
        parameters: [id, .idempotencyKey],
        body: .named(
            "ProcessSignal",
            "A signal. Signals with the same name and idempotency key count once.",
            .object([
                .required("name", name, "The name of the signal."),
                .optional("value", .any, "The result of the step that receives it."),
            ])
        ),
        responses: commandResponses,
        problems: [.notFound, .conflict]
    ) { request in
        var value = request.body["value"] ?? .null
        try request.client.policy.authorize(input: &value)
        let name = request.body["name"]?.stringValue ?? ""
        return try await perform(request) { details in
            let signals = details.definition.steps.filter { $0.kind == "signal" }.compactMap(\.target)
            guard signals.contains(name) else { throw unknown("signal", choices: signals, pointer: "/name") }
            return .signal(name, value, id: request.idempotencyKey.map { "\(request.client.name) \($0)" })
        }
    }

    private static let decide = Endpoint(
        .post,
        "/v1/processes/{id}/decide",
        id: "decide_process",
        summary: "Approve or reject a step of a durable process",
        parameters: [id],
        body: .named(
            "ProcessDecision",
            "The decision of an approval step.",
            .object([
                .required("step", name, "The name of the step."),
                .required("approved", .boolean, "True approves the step, and false rejects it."),
                .optional("comment", note, "Recorded with the decision."),
            ])
        ),
        responses: commandResponses,
        problems: [.notFound, .conflict]
    ) { request in
        let step = request.body["step"]?.stringValue ?? ""
        let comment = request.body["comment"]?.stringValue
        return try await perform(request) { details in
            guard case .approval(let role) = details.definition[step]?.work else {
                let steps = details.definition.steps.filter { $0.kind == "approval" }.map(\.name)
                throw unknown("approval step", choices: steps, pointer: "/step")
            }
            guard request.client.processAccess.mayDecide(role: role) else {
                throw Problem(
                    .forbidden,
                    "the client may not decide \(step); add \(role ?? "*") to its approve setting"
                )
            }
            return request.body["approved"] == true
                ? .approve(step: step, by: request.actor, comment: comment)
                : .reject(step: step, by: request.actor, comment: comment)
        }
    }

    private static let cancel = Endpoint(
        .post,
        "/v1/processes/{id}/cancel",
        id: "cancel_process",
        summary: "Cancel a durable process and compensate its finished steps",
        parameters: [id, .query("reason", "Recorded in the history of the process.", .string(length: 1...1000))],
        responses: commandResponses,
        problems: [.notFound, .conflict]
    ) { request in
        try await perform(request) { details in
            let reason = request.parameters["reason"]?.stringValue
            return details.summary.status == .cancelled ? nil : .cancel(by: request.actor, reason: reason)
        }
    }

    /// Sends each state of a process that the client does not have yet, until the process ends or is deleted.
    private static func sendChanges(
        from first: ProcessDetails,
        after lastEventID: String,
        in processes: ClientProcesses,
        to stream: EventStream
    ) async throws {
        var changes = processes.watch.changes(after: first.summary).makeAsyncIterator()
        var details = first
        var sentEventID = lastEventID
        while true {
            if details.eventID != sentEventID {
                try await stream.send("state", ProcessResource.full(details), id: details.eventID)
                sentEventID = details.eventID
            }
            guard !details.summary.status.isOver, await changes.next() != nil else { return }
            details = try await processes.require(first.summary.id)
        }
    }

    /// Applies a command to the request's process, and responds with the process afterwards.
    ///
    /// - Parameter command: Returns nil if the process is already in the requested state.
    private static func perform(
        _ request: GatewayRequest,
        _ command: (ProcessDetails) throws -> ProcessCommand?
    ) async throws -> Reply {
        let processes = try request.processes
        let before = try await processes.require(request["id"])
        guard let command = try command(before) else { return Reply(200, ProcessResource.full(before)) }

        do {
            _ = try await processes.withEngine { try await $0.perform(command, on: before.summary.id) }
        } catch let rejection as ProcessRefusal {
            throw Problem(.conflict, "\(rejection)")
        } catch is ProcessMissing {
            throw ClientProcesses.missing
        }
        return Reply(200, ProcessResource.full(try await processes.require(before.summary.id)))
    }

    /// The process after the time of `Prefer: wait`, or after its end if that comes first.
    private static func waitForEnd(
        of details: ProcessDetails,
        in processes: ClientProcesses,
        for request: GatewayRequest
    ) async throws -> ProcessDetails {
        let summary = details.summary
        guard request.wait != nil, !summary.status.isOver else { return details }
        _ = try await request.waiting { await processes.watch.changes(after: summary).contains { $0.status.isOver } }

        // The process is stored, so a failure now must not turn the response into an error.
        return (try? await processes.details(summary.id)) ?? details
    }

    private static func unknown(_ kind: String, choices: [String], pointer: String) -> Problem {
        let advice = choices.isEmpty ? "" : "; use \(choices.joined(separator: ", "))"
        return Problem(.invalid, "the process has no such \(kind)\(advice)", pointer: pointer)
    }
}

extension GatewayRequest {
    /// The durable processes that the request's client can see.
    var processes: ClientProcesses {
        get throws(Problem) { try gateway.processes.of(client, in: gateway) }
    }

    /// The client's name in the history of a process. The prefix keeps it from passing for a person.
    fileprivate var actor: String { "gateway:\(client.name)" }
}

extension ProcessDetails {
    /// The ID of the server-sent event for this state, which is the number of the latest change.
    fileprivate var eventID: String { String(changes.last?.number ?? 0) }
}
