import CeleryWorker
import ChardAIClients
import ChardIO
import ChardInference

extension ChatTask {
    /// The key of the session's data that holds the conversation. The other keys belong to the user.
    private static let key = "chat"

    /// Answers with the session's history before the messages, then adds the messages and the reply to it.
    func run(inSession id: String, _ inference: InferenceTasks, _ context: TaskContext) async throws -> Output {
        let begin = MonotonicTime.now
        var elapsed: Duration { .nanoseconds(MonotonicTime.now.nanoseconds(since: begin)) }
        let request = try request()
        let budget = historyTokens ?? inference.historyTokens
        guard budget >= 0 else { throw InferenceError.invalid("history_tokens must not be negative") }
        let session = context.session(id)
        // Not from the cache: a client may just have deleted the conversation, and the model takes far longer anyway.
        let stored = try await session.read(as: CeleryValue.self, fresh: true)
        let history = try Self.conversation(in: stored?.value ?? [:], id)
        // A redelivered task must return the reply that is already in the history.
        if let index = history.exchanges.lastIndex(where: { $0.taskID == context.id }), try await session.isApplied() {
            var result = CompletionResult(history.answer(at: index, model: model), isChat: true, total: elapsed)
            var before = history
            before.exchanges.removeLast(history.exchanges.count - index)
            result.history = .init(messages: before.messages.count, tokens: before.tokens, dropped: 0)
            return result
        }
        let step = try await ConversationStep(request, after: history, budget: budget, taskID: context.id) { request in
            try await answer(request, inference, context)
        }
        try await session.update(default: CeleryValue.map([:])) { data in
            var conversation = try Self.conversation(in: data, id)
            step.apply(to: &conversation)
            var map = data.mapValue ?? [:]
            map[Self.key] = conversation.json.celeryValue
            data = .map(map)
        }
        var result = CompletionResult(step.answer, isChat: true, total: elapsed)
        result.history = .init(
            messages: step.sent.messages.count,
            tokens: step.sent.tokens,
            dropped: step.droppedMessages
        )
        return result
    }

    private static func conversation(in data: CeleryValue, _ id: String) throws -> Conversation {
        guard data.mapValue != nil else {
            throw InferenceError.invalid("session \"\(id)\" cannot hold a conversation, because its data is not a map")
        }
        guard let stored = data[key], !stored.isNull else { return Conversation() }
        do {
            return try Conversation(OrderedJSON(stored, name: key))
        } catch {
            throw InferenceError.invalid(
                "the key \"\(key)\" of session \"\(id)\" is not a conversation (\(error)); remove it or use another session"
            )
        }
    }
}
