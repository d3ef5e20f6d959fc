import CeleryProtocol
import ChardAIClients

/// One task's part in a conversation: the model's response, and the change that it makes to the history.
package struct ConversationStep: Sendable {
    package let answer: InferenceAnswer
    /// The history that the model saw.
    package let sent: Conversation
    /// The old exchanges that were left out of the request, and are to be removed from the history.
    private let dropped: [Conversation.Exchange]
    /// The new messages with the model's reply.
    private let added: Conversation.Exchange
    private let hasNewInstructions: Bool
    /// Whether the conversation existed before this step.
    private let hadHistory: Bool

    /// Sends the history and the request's messages to a model.
    ///
    /// If they exceed `max_prompt`, the model's context or another limit of the server, this drops more of the history
    /// and asks again.
    package init(
        _ request: ModelRequest,
        after history: Conversation,
        budget: Int,
        taskID: String,
        ask: (ModelRequest) async throws -> InferenceAnswer
    ) async throws {
        var sent = history
        var newMessages: [ChatMessage] = []
        var requestMessages: [ChatMessage] = []
        if case .messages(let messages) = request.input {
            requestMessages = messages
            newMessages = sent.takeInstructions(from: messages)
        }
        guard !newMessages.isEmpty else {
            throw InferenceError.invalid("messages must contain a new message after the system messages")
        }
        if let part = CeleryValue.array(requestMessages.map(\.json)).unstorablePart() {
            throw InferenceError.invalid("messages in a session must not contain \(part)")
        }

        hasNewInstructions = newMessages.count < requestMessages.count
        hadHistory = history != Conversation()
        sent.fit(budget, before: newMessages)

        var request = request
        request.preferredInstance = history.instance
        func askUntilItFits() async throws -> InferenceAnswer {
            while true {
                request.input = .messages(sent.system + sent.messages + newMessages)
                do {
                    return try await ask(request)
                } catch let error as InferenceError where error.exceedsLimit {
                    guard sent.drop(downTo: sent.tokens / 2, before: newMessages) else { throw error }
                }
            }
        }
        let answer = try await askUntilItFits()

        self.answer = answer
        self.sent = sent
        dropped = history.exchanges.dropLast(sent.exchanges.count)
        added = sent.exchange(
            taskID: taskID,
            new: newMessages,
            tools: request.tools,
            completion: answer.completion
        )
    }

    /// How many earlier messages were dropped from the history.
    package var droppedMessages: Int { dropped.reduce(0) { $0 + $1.messages.count } }

    /// Records the step in the current history, which other tasks may have extended meanwhile.
    ///
    /// - Returns: False, without a change, if the conversation that the model saw has been deleted.
    @discardableResult
    package func apply(to conversation: inout Conversation) -> Bool {
        if hadHistory, conversation == Conversation() { return false }
        if let id = sent.id, conversation.id != id { return false }

        conversation.id = conversation.id ?? String(UInt64.random(in: 0 ... .max), radix: 36)
        conversation.exchanges = conversation.exchanges.drop(while: dropped.contains) + [added]
        if hasNewInstructions { conversation.system = sent.system }
        conversation.instance = answer.instance
        return true
    }
}
