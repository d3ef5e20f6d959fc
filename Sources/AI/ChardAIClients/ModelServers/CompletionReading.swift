import CeleryProtocol

/// What has come of a streamed answer.
struct CompletionReading {
    /// A tool call whose arguments may arrive in several parts.
    struct PartialCall {
        var id = ""
        var name = ""
        var arguments = ""
    }

    var text = ""
    var thinking = ""
    /// By their position in the response.
    var calls: [Int: PartialCall] = [:]
    var finishReason: String?
    var promptTokens: Int?
    var answerTokens: Int?
    /// Whether the server has said that this is all.
    var isComplete = false

    /// - Throws: When the stream ended before the answer did.
    func finished() throws -> ModelCompletion {
        guard isComplete else { throw ModelServerError.connectionLost("the response was truncated") }
        var completion = ModelCompletion(
            text: text,
            finishReason: finishReason ?? "",
            promptTokens: promptTokens,
            answerTokens: answerTokens
        )
        completion.thinking = thinking
        completion.toolCalls = try calls.sorted { $0.key < $1.key }.map { try toolCall($0.value) }
        // Ollama reports `stop` after tool calls.
        if !calls.isEmpty, finishReason == "stop" { completion.finishReason = "tool_calls" }
        return completion
    }

    mutating func append(_ piece: ModelPiece) {
        text += piece.text
        thinking += piece.thinking
    }

    private func toolCall(_ partial: PartialCall) throws -> ToolCall {
        let id = partial.id.isEmpty ? "call_\(String(UInt64.random(in: 0 ... .max), radix: 36))" : partial.id
        let function: CeleryValue = ["name": .string(partial.name), "arguments": .string(partial.arguments)]
        let isCutOff = finishReason == "length"
        guard let call = ToolCall(["id": .string(id), "function": function]), !(isCutOff && partial.arguments.isEmpty)
        else {
            let message =
                isCutOff
                ? "the model reached its token limit in the middle of a tool call; raise num_predict"
                : "the model called the tool \"\(partial.name)\" with arguments that are not a JSON object"
            throw ModelServerError.refused(status: 200, message: message)
        }
        return call
    }
}
