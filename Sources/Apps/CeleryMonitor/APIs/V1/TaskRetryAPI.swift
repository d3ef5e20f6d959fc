import CeleryProtocol
import HTTPTypes
import OrderedCollections

/// `POST /api/v1/tasks/:id/retry`: the Retry button of a task's page.
enum TaskRetryAPI: API {
    static let method = HTTPRequest.Method.post
    static let path = "/api/v1/tasks/:id/retry"
    static let description = APIDescription(
        tag: "Tasks",
        summary: "Retry a task, unless that could run it twice",
        details: "`id` is the new task, or the durable process that retries the step.",
        path: ["id": "Task ID"],
        query: [
            .init(name: "queue", text: "The queue for the new task. Required if the original queue is unknown."),
            .init(name: "lost", type: "boolean", text: "Confirms that a task without a known outcome may have run"),
            .init(
                name: "stopped",
                type: "boolean",
                text: "Confirms that its worker, which does not reply, has stopped"
            ),
            .init(name: "revoked", type: "boolean", text: "Skips the task if it has succeeded despite a revocation"),
        ],
        schema: .schema([("id", "string"), ("message", "string")]),
        refusals: [
            400: "the task is skipped, or needs a confirmation",
            404: "the task is not in the history",
            503: "the broker did not confirm the new task; it is safe to call again",
        ]
    )

    static func auditNote(_ request: APIRequest) -> (subject: String, details: String) {
        (request.parameters["id"] ?? "", (try? consent(request))?.details ?? "")
    }

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer {
        let id = try request.parameter("id")
        let queue = request.text("queue")
        let consent = try consent(request)

        var retries = TaskRetries(monitor, ids: [id])
        let outcome = try await retries.retry(id, as: request.identity, queue: queue, consent: consent)
        switch outcome {
        case .copied(_, let newID), .step(_, let newID):
            return .json(["id": .string(newID), "message": .string(outcome.text)])
        }
    }

    private static func consent(_ request: APIRequest) throws(APIError) -> TaskRetries.Consent {
        TaskRetries.Consent(
            isLost: try request.flag("lost"),
            isStopped: try request.flag("stopped"),
            isRevoked: try request.flag("revoked")
        )
    }
}
