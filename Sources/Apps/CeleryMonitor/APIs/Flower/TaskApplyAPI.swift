import CeleryProtocol
import CeleryWorker
import ChardMonitorModel
import HTTPTypes
import OrderedCollections

/// `POST /api/task/apply/<name>`: sends a task and waits for its result (`flower/api/tasks.py`).
enum TaskApplyAPI: API {
    static let method = HTTPRequest.Method.post
    static let path = "/api/task/apply/:name"
    static let description = APIDescription.sending("Send a task and wait for its result", isKnown: true)

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer {
        let name = try request.parameter("name")
        let posting = try TaskPosting(request.body)
        try await monitor.expectTask(name)
        let result = try await posting.send(name, monitor)
        var answer: CeleryMap = ["task-id": .string(result.id)]
        do {
            let meta = try await monitor.endedResult(
                result.id,
                timeout: TaskAnswer.wait(posting.timeout ?? TaskPosting.maxWait)
            )
            TaskAnswer.add(meta, to: &answer, monitor, result: .nothing)
            answer["state"] = .string(meta.status.rawValue)
        } catch CeleryError.timedOut {
            answer["state"] = .string(try await TaskAnswer.state(result.id, monitor))
        } catch let error as MonitorError {
            throw APIError(.contentTooLarge, "task \(result.id) has finished. \(error)")
        } catch {
            throw TaskAnswer.unavailable(error)
        }
        return .json(.map(answer)).sending([(name, result.id)])
    }
}
