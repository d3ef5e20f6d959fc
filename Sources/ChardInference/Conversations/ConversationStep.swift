import ChardAIClients

/// One task's part in a conversation: the model's answer, and the change to the history.
package struct ConversationStep: Sendable {
    package let answer: InferenceAnswer
    /// The history that the model saw.
    package let sent: Conversation
    private let dropped: [Conversation.Exchange]
    private let added: Conversation.Exchange

    /// Sends the history and the request's messages to a model.
    ///
    /// If the server rejects them as too long for the model's context, it drops more of the history and asks again.
    package init(
        _ request: ModelRequest,
        after history: Conversation,
        budget: Int,
        taskID: String,
        ask: (ModelRequest) async throws -> InferenceAnswer
    ) async throws {
        var sent = history
        guard case .messages(let given) = request.input, case let new = sent.takeInstructions(from: given), !new.isEmpty
        else { throw InferenceError.invalid("messages must contain a new message after the system messages") }
        sent.fit(budget, before: new)
        var request = request
        request.preferredInstance = history.instance
        func askUntilItFits() async throws -> InferenceAnswer {
            while true {
                request.input = .messages(sent.system + sent.messages + new)
                do {
                    return try await ask(request)
                } catch let error as InferenceError where error.isTooLong {
                    guard sent.drop(downTo: sent.tokens / 2, before: new) else { throw error }
                }
            }
        }
        let answer = try await askUntilItFits()
        self.answer = answer
        self.sent = sent
        dropped = history.exchanges.dropLast(sent.exchanges.count)
        added = sent.exchange(taskID: taskID, new: new, tools: request.tools, completion: answer.completion)
    }

    /// How many earlier messages were dropped from the history.
    package var droppedMessages: Int { dropped.reduce(0) { $0 + $1.messages.count } }

    /// Records the step in the current history, which other tasks may have extended meanwhile.
    package func apply(to conversation: inout Conversation) {
        conversation.exchanges = conversation.exchanges.drop(while: dropped.contains) + [added]
        conversation.system = sent.system
        conversation.instance = answer.instance
    }
}
