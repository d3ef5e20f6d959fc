import CeleryProtocol
import CeleryWorker
import HTTPTypes

/// `POST /api/task/send-task/<name>`: sends a task whether or not anybody knows it (`flower/api/tasks.py`).
enum TaskSendAPI: API {
    static let method = HTTPRequest.Method.post
    static let path = "/api/task/send-task/:name"
    static let description = APIDescription.sending("Send a task by name", isKnown: false)

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer {
        let posting = try TaskPosting(request.body)
        let name = try request.parameter("name")
        // Flower uses `send_task`, which does not check the call.
        let result = try await posting.send(name, monitor, appRole: .builds)
        return .json(.map(try await TaskAnswer.sent(result, monitor))).sending([(name, result.id)])
    }
}
