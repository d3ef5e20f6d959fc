import CeleryProtocol
import CeleryWorker
import ChardHistory
import ChardMonitorModel
import OrderedCollections

/// `GET /api/v1/stack/<id>`: the current stack of a running task.
enum StackAPI: API {
    static let path = "/api/v1/stack/:id"
    static let description = APIDescription(
        tag: "Tasks",
        summary: "Get the current stack of a running Python task",
        details: "The innermost frame is last. If there are no frames, `note` says why.",
        path: ["id": "Task ID"],
        schema: .schema(
            [("frames", "array"), ("note", "string?")],
            items: [
                "frames": .schema([
                    ("file", "string"),
                    ("line", "integer?"),
                    ("function", "string"),
                    ("code", "string?"),
                    ("app", "boolean"),
                ])
            ]
        ),
        refusals: [404: "The task is not in the history"]
    )

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer {
        let id = try request.parameter("id")
        guard let task = try await monitor.history.task(id) else {
            throw APIError.notFound("no events were received for task \(Format.short(id, 100))")
        }
        guard task.state == "STARTED", let worker = task.worker else {
            return .json(.map(TaskStack(note: "The task is not running.").fields()))
        }
        return .json(.map(await monitor.stacks.explained(id, on: worker).fields()))
    }
}
