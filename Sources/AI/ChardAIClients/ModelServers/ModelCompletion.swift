/// A generated answer.
package struct ModelCompletion: Sendable, Hashable, Codable {
    package var text: String
    /// The reasoning that preceded the text.
    package var thinking = ""
    package var toolCalls: [ToolCall] = []
    /// Why it ended: `stop`, `length`, `tool_calls`, …; empty when the server does not say.
    package var finishReason: String
    /// Tokens of the prompt and of the answer, as the server counts them; nil when it does not.
    package var promptTokens: Int?
    package var answerTokens: Int?

    package init(text: String, finishReason: String, promptTokens: Int? = nil, answerTokens: Int? = nil) {
        self.text = text
        self.finishReason = finishReason
        self.promptTokens = promptTokens
        self.answerTokens = answerTokens
    }

    /// Answers that earlier releases have cached have neither thinking nor tool calls.
    package init(from decoder: any Decoder) throws {
        let fields = try decoder.container(keyedBy: CodingKeys.self)
        text = try fields.decode(String.self, forKey: .text)
        thinking = try fields.decodeIfPresent(String.self, forKey: .thinking) ?? ""
        toolCalls = try fields.decodeIfPresent([ToolCall].self, forKey: .toolCalls) ?? []
        finishReason = try fields.decode(String.self, forKey: .finishReason)
        promptTokens = try fields.decodeIfPresent(Int.self, forKey: .promptTokens)
        answerTokens = try fields.decodeIfPresent(Int.self, forKey: .answerTokens)
    }

    /// The completion as the next message of a conversation.
    package var message: ChatMessage {
        var message = ChatMessage(.assistant, text)
        (message.thinking, message.toolCalls) = (thinking, toolCalls)
        return message
    }
}
