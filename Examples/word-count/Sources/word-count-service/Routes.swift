import ChardAI
import Hummingbird

struct CountRequest: Decodable {
    var texts: [String]
}

struct CountResponse: ResponseEncodable {
    var id: String
    var state: String
    var words: Int?
}

/// `POST /counts` starts a count, and `GET /counts/ID` returns its state.
func routes(_ celery: Celery) -> Router<BasicRequestContext> {
    let router = Router()
    router.post("counts") { request, context in
        let texts = try await request.decode(as: CountRequest.self, context: context).texts
        let sent = try await celery.send(WorkflowGroup(texts.map { CountWords(text: $0) }).then(AddUp()))
        return EditedResponse(
            status: .accepted,
            response: CountResponse(id: sent.id, state: TaskState.pending.rawValue)
        )
    }
    router.get("counts/:id") { _, context in
        let id = try context.parameters.require("id")
        let meta = try await celery.result(id).meta()
        return CountResponse(id: id, state: (meta?.status ?? .pending).rawValue, words: meta?.result.intValue)
    }
    return router
}
