import ChardMonitorModel
import HTTPTypes
import Hummingbird
import Synchronization

/// `POST /actions/task-send`. Unlike other actions, it leads to the new task, and keeps what was typed after an error.
struct SendEndpoint: Sendable {
    let actions: ActionRunner
    let pages: PageHandler
    private let recent = RecentRequests()

    var endpoint: Endpoint {
        let path = "/actions/\(SendTask.name)"
        return Endpoint(method: .post, path: path, role: .operator_, checksItself: true) { request, context in
            try await respond(to: request, context: context)
        }
    }

    private func respond(to request: Request, context: WebContext) async throws -> Response {
        let monitor = actions.monitor
        let (fields, identity) = try await actions.admit(SendTask.self, request, context)
        let action = SendTask(fields)

        if let reason = monitor.objectionToSending {
            await Audit(monitor: monitor).note(
                context,
                action: SendTask.name,
                subject: action.subject,
                outcome: "refused: \(reason)",
                isError: true
            )
            throw HTTPError(.forbidden, message: reason)
        }

        do {
            // A double click sends the same fields twice, and must not send two tasks.
            let key = [identity.name] + fields.fields.flatMap { [$0.key, $0.value] }
            let (id, isRepeated) = try await recent.shared(key) {
                _ = try await actions.run(action, context)
                return action.receipt.id.withLock { $0 }
            }
            let text = "Sent \(action.subject) as \(id)." + (isRepeated ? RecentRequests.repeatedNote : "")
            return actions.answer(text, status: .ok, "\(monitor.settings.urlPrefix)/tasks/\(Format.path(id))", request)
        } catch {
            let text = monitor.redaction.text(ActionRunner.text(error))
            let status = ActionRunner.status(error)
            if request.wantsJSON { return actions.answer(text, status: status, "", request) }
            let model = SendPage.Model(SendForm(fields), monitor, problem: text)
            var response = try pages.plain(SendPage.template, model, title: SendPage.title, request, context)
            response.status = status
            return response
        }
    }
}
