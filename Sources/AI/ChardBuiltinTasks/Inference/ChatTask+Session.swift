import CeleryWorker
import ChardAIClients
import ChardIO
import ChardInference
import ChardState

extension ChatTask {
    /// The key of the session's data that holds the conversation. The other keys belong to the user.
    private static let key = "chat"
    private static let noData = StoredJSON(Array("{}".utf8))

    private struct ConversationDeleted: Error {}

    /// Answers with the session's history before the messages, then adds the messages and the reply to it.
    func run(inSession id: String, _ inference: InferenceTasks, _ context: TaskContext) async throws -> Output {
        let begin = MonotonicTime.now
        var elapsed: Duration { .nanoseconds(MonotonicTime.now.nanoseconds(since: begin)) }
        let request = try request()
        let budget = historyTokens ?? inference.historyTokens
        guard budget >= 0 else { throw InferenceError.invalid("history_tokens must not be negative") }
        let session = context.session(id)
        // Not from the cache: a client may just have deleted the conversation, and the model takes far longer anyway.
        let stored = try await session.read(as: StoredJSON.self, fresh: true)
        let history = try Self.conversation(in: stored?.value ?? Self.noData, id)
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
        let trimmed = try await Self.record(step, in: session, id, existed: stored != nil)
        var result = CompletionResult(step.answer, isChat: true, total: elapsed)
        result.history = .init(
            messages: step.sent.messages.count,
            tokens: step.sent.tokens,
            dropped: step.droppedMessages + (trimmed ?? 0),
            deleted: trimmed == nil ? true : nil
        )
        return result
    }

    /// - Returns: How many more messages were dropped to fit into the session; nil if the conversation has been deleted.
    private static func record(
        _ step: ConversationStep,
        in session: TaskSession,
        _ id: String,
        existed: Bool
    ) async throws -> Int? {
        let absent = StoredJSON([])
        let limit = StateOptions().maxDocumentBytes
        var trimmed = 0
        do {
            try await session.update(default: existed ? absent : noData) { data in
                guard data != absent else { throw ConversationDeleted() }
                var conversation = try Self.conversation(in: data, id)
                guard step.apply(to: &conversation) else { throw ConversationDeleted() }
                let count = conversation.messages.count
                repeat {
                    data = data.setting(key, to: conversation.json)
                } while data.bytes.count > limit && conversation.dropOlderHalf()
                trimmed = count - conversation.messages.count
            }
            return trimmed
        } catch is ConversationDeleted {
            return nil
        } catch let error as SharedStateError where error.kind == .missing {
            return nil
        }
    }

    private static func conversation(in data: StoredJSON, _ id: String) throws -> Conversation {
        guard data.isMap else {
            throw InferenceError.invalid("session \"\(id)\" cannot hold a conversation, because its data is not a map")
        }
        do {
            guard let stored = try data.member(key), !stored.isNull else { return Conversation() }
            return try Conversation(stored.forModel(name: key))
        } catch {
            throw InferenceError.invalid(
                "the key \"\(key)\" of session \"\(id)\" is not a conversation (\(error)); remove it or use another session"
            )
        }
    }
}
