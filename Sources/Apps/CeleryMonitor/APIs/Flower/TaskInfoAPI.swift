import CeleryProtocol
import ChardHistory
import ChardMonitorModel
import OrderedCollections

/// `GET /api/task/info/<id>`: what events told of a task (`flower/api/tasks.py`).
enum TaskInfoAPI: API {
    static let path = "/api/task/info/:id"
    static let description = APIDescription(
        tag: "Tasks",
        summary: "Get a task's details from its events",
        path: ["id": "Task ID"],
        schema: TaskRecord.flowerSchema,
        refusals: [404: "unknown task"]
    )

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer {
        let id = try request.parameter("id")
        guard let task = try await monitor.history.task(id) else { throw APIError.notFound("Unknown task '\(id)'") }
        let children = try await monitor.history.children(of: [id])
        return .json(.map(task.flowerMap(children: children[id] ?? [])))
    }
}
