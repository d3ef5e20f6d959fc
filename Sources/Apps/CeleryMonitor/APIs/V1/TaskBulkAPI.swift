import CeleryProtocol
import CeleryWorker
import ChardMonitorModel
import HTTPTypes
import OrderedCollections

/// `POST /api/v1/tasks`: sends many tasks at once.
enum TaskBulkAPI: API {
    static let method = HTTPRequest.Method.post
    static let path = "/api/v1/tasks"
    /// One request can send at most this many tasks.
    static let maxTasks = 10_000

    static let description = APIDescription(
        tag: "Tasks",
        summary: "Send a batch of tasks with publisher confirms",
        details:
            "At most \(maxTasks) tasks, each with `name` and the fields of `/api/task/send-task`. If one is invalid, "
            + "none is sent.",
        body: .init(
            schema: [
                "type": "object",
                "required": ["tasks"],
                "properties": ["tasks": ["type": "array", "items": ["type": "object", "required": ["name"]]]],
            ]
        ),
        schema: .list("ids", of: ["type": "string"]),
        refusals: [400: "invalid task", 413: "the body is too large", 503: "the broker did not accept the tasks"]
    )

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer {
        let body: CeleryValue
        do {
            body = try JSONParser.parse(request.body)
        } catch {
            throw APIError.badRequest("\(error)")
        }
        guard let tasks = body["tasks"]?.arrayValue else { throw APIError.badRequest("tasks must be an array") }
        guard tasks.count <= maxTasks else {
            throw APIError.badRequest("at most \(maxTasks) tasks can be sent at once, not \(tasks.count)")
        }

        let calls = try tasks.enumerated().map { index, task throws(APIError) in
            do throws(APIError) {
                return try call(task)
            } catch {
                throw .badRequest("tasks[\(index)]: \(error.text)")
            }
        }

        do {
            let ids = try await monitor.celery.send(calls)
            let sent = zip(tasks, ids).map { task, id in (name: task["name"]?.stringValue ?? "", id: id) }
            return .json(["ids": .array(ids.map { .string($0) })]).sending(sent)
        } catch let refusal as AppRefusal {
            throw APIError.badRequest("\(refusal)")
        } catch {
            throw APIError.unavailable("cannot send \(Format.number(calls.count, "task")): \(error)")
        }
    }

    private static func call(_ task: CeleryValue) throws(APIError) -> TaskCall {
        guard var fields = task.mapValue, let name = fields.removeValue(forKey: "name")?.stringValue, !name.isEmpty
        else {
            throw .badRequest("the name field is required")
        }
        let posting = try TaskPosting(fields)
        return TaskCall(name, args: posting.args, kwargs: posting.kwargs, posting.options)
    }
}
