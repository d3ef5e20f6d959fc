import CeleryProtocol
import CeleryWorker
import ChardHistory
import ChardMonitorModel
import HTTPTypes
import OrderedCollections

/// `GET /tasks/<id>/result`: the whole return value, redacted as on the task's page.
enum TaskResultDownloadAPI: API {
    /// The path is beside the task's page, because paths below /api need a login.
    static let path = "/tasks/:id/result"
    static let description = APIDescription(
        tag: "Tasks",
        summary: "Download a task's return value",
        path: ["id": "Task ID"],
        schema: [:],
        refusals: [
            404: "no return value is stored",
            409: "it may contain a redacted argument",
            413: "it is too large",
            503: "the result backend cannot be read",
        ]
    )

    static func answer(_ request: APIRequest, _ monitor: Monitor) async throws -> APIAnswer {
        let id = try request.parameter("id")
        let meta: ResultMeta?
        do {
            meta = try await monitor.storedResult(id)
        } catch let error as MonitorError {
            throw APIError(.contentTooLarge, error.description)
        } catch {
            throw TaskAnswer.unavailable(error)
        }
        guard let meta, meta.status == .success else {
            let problem = meta == nil ? await monitor.formatProblem(ofResult: id) : nil
            throw APIError.notFound(problem ?? "No return value is stored for this task. It may have expired.")
        }

        let redaction = monitor.redaction(for: meta)
        if let task = try await monitor.history.task(id), redaction.lacksSecrets(of: task) {
            throw APIError(.conflict, monitor.commands.completing(StoredResult.withheld))
        }
        return .json(redaction.value(meta.result))
    }
}
