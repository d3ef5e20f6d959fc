import CeleryWorker
import ChardAIClients
import ChardIO
import ChardInference
import ChardState

extension ChatTask {
    /// The key of the session's data that holds the conversation. The other keys belong to the user.
    private static let conversationKey = "chat"
    private static let emptyData = StoredJSON(Array("{}".utf8))

    /// Aborts a session update, because the conversation was deleted while the model was responding.
    private struct ConversationDeleted: Error {}

    /// The outcome of adding a step to a session's conversation.
    private enum Recording {
        /// The step was added, and this many old messages were dropped to fit the session's size limit.
        case recorded(droppedMessages: Int)
        case conversationDeleted
    }

    /// Sends the session's history and the new messages to the model, and then adds the messages and the reply to the
    /// history.
    func run(inSession id: String, _ inference: InferenceTasks, _ context: TaskContext) async throws -> Output {
        let start = MonotonicTime.now
        var elapsed: Duration { .nanoseconds(MonotonicTime.now.nanoseconds(since: start)) }

        let request = try request()
        let budget = historyTokens ?? inference.historyTokens
        guard budget >= 0 else { throw InferenceError.invalid("history_tokens must not be negative") }

        // The read bypasses the cache, because a client may just have deleted the conversation. The model takes far
        // longer anyway.
        let session = context.session(id)
        let stored = try await session.read(as: StoredJSON.self, fresh: true)
        let history = try Self.conversation(in: stored?.value ?? Self.emptyData, sessionID: id)

        // A redelivered task must return the reply that is already in the history.
        if let index = history.exchanges.lastIndex(where: { $0.taskID == context.id }), try await session.isApplied() {
            return recordedResult(at: index, in: history, elapsed: elapsed)
        }

        let step = try await ConversationStep(request, after: history, budget: budget, taskID: context.id) { request in
            try await answer(request, inference, context)
        }
        let recording = try await Self.record(step, in: session, sessionID: id, sessionExisted: stored != nil)

        return Self.result(of: step, recording: recording, elapsed: elapsed)
    }

    private static func result(of step: ConversationStep, recording: Recording, elapsed: Duration) -> Output {
        var result = CompletionResult(step.answer, isChat: true, total: elapsed)
        let messages = step.sent.messages.count
        let tokens = step.sent.tokens
        switch recording {
        case .recorded(let droppedMessages):
            result.history = .init(messages: messages, tokens: tokens, dropped: step.droppedMessages + droppedMessages)
        case .conversationDeleted:
            result.history = .init(messages: messages, tokens: tokens, dropped: step.droppedMessages, deleted: true)
        }
        return result
    }

    /// Rebuilds the result of an earlier attempt from the exchange that it recorded.
    private func recordedResult(at index: Int, in history: Conversation, elapsed: Duration) -> Output {
        var result = CompletionResult(history.answer(at: index, model: model), isChat: true, total: elapsed)
        var precedingHistory = history
        precedingHistory.exchanges.removeLast(history.exchanges.count - index)
        result.history = .init(messages: precedingHistory.messages.count, tokens: precedingHistory.tokens, dropped: 0)
        return result
    }

    /// Adds the step to the session's conversation, and drops old messages until the session fits its size limit.
    private static func record(
        _ step: ConversationStep,
        in session: TaskSession,
        sessionID: String,
        sessionExisted: Bool
    ) async throws -> Recording {
        // An update of a missing session starts from the default. No stored session is empty, so this marker reveals
        // one that was deleted in the meantime.
        let absent = StoredJSON([])
        let limit = StateOptions().maxDocumentBytes
        var droppedMessages = 0
        do {
            try await session.update(default: sessionExisted ? absent : emptyData) { data in
                guard data != absent else { throw ConversationDeleted() }
                var conversation = try Self.conversation(in: data, sessionID: sessionID)
                guard step.apply(to: &conversation) else { throw ConversationDeleted() }

                let count = conversation.messages.count
                repeat {
                    data = data.setting(conversationKey, to: conversation.json)
                } while data.bytes.count > limit && conversation.dropOlderHalf()
                droppedMessages = count - conversation.messages.count
            }
            return .recorded(droppedMessages: droppedMessages)
        } catch is ConversationDeleted {
            return .conversationDeleted
        } catch let error as SharedStateError where error.kind == .missing {
            return .conversationDeleted
        }
    }

    private static func conversation(in data: StoredJSON, sessionID id: String) throws -> Conversation {
        guard data.isMap else {
            throw InferenceError.invalid("session \"\(id)\" cannot hold a conversation, because its data is not a map")
        }
        do {
            guard let stored = try data.member(conversationKey), !stored.isNull else { return Conversation() }
            return try Conversation(stored.forModel(name: conversationKey))
        } catch {
            throw InferenceError.invalid(
                "the key \"\(conversationKey)\" of session \"\(id)\" is not a conversation (\(error)); "
                    + "remove it or use another session"
            )
        }
    }
}
