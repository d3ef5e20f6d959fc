import CeleryWorker
import ChardAIClients
import ChardHTTP
import ChardInference

/// `ai.inference.chat(model, messages, options=None, format=None, progress=True, cache=None, tools=None, think=None,
/// session_id=None, history_tokens=None)` has a model answer a conversation.
///
/// Each message is a map with `role` (system, user, assistant, tool) and `content`. For the rest see ``GenerateTask``.
/// It returns ``CompletionResult`` with `message`. With a session, `messages` holds only the new messages.
struct ChatTask: CompletionTask {
    typealias Output = CompletionResult

    static let name = "ai.inference.chat"
    static let isChat = true

    var model: String
    var messages: CeleryValue
    var options: JSONValue?
    var format: CeleryValue?
    var progress: Bool?
    var cache: Bool?
    var tools: CeleryValue?
    var think: CeleryValue?
    var sessionID: CeleryValue?
    var historyTokens: Int?

    private enum CodingKeys: String, CodingKey {
        case model, messages, options, format, progress, cache, tools, think
        case sessionID = "session_id"
        case historyTokens = "history_tokens"
    }

    func run(_ inference: InferenceTasks, _ context: TaskContext) async throws -> CompletionResult {
        // Only the context's ID counts, because that is the one that routing and the gateway's policy see.
        if let id = context.sessionID { return try await run(inSession: id, inference, context) }
        guard sessionID?.isNull ?? true else {
            throw InferenceError.invalid("session_id must be a string, passed as a keyword argument")
        }
        guard historyTokens == nil else { throw InferenceError.invalid("history_tokens needs a session_id") }
        return try await complete(inference, context)
    }

    func request() throws -> ModelRequest {
        var request = try request(.messages(ChatMessages.read(messages.forModel(name: "messages"))))
        if let tools, !tools.isNull {
            guard let list = try tools.forModel(name: "tools").arrayValue else {
                throw InferenceError.invalid("tools must be a list")
            }
            request.tools = list
        }
        return request
    }
}
