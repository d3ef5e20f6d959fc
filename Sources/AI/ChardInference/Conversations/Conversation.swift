import CeleryProtocol
import ChardAIClients

/// The history of a chat, which is kept between tasks and trimmed to a token budget.
package struct Conversation: Sendable, Hashable {
    /// The messages that one task added, ending with the model's reply.
    package struct Exchange: Sendable, Hashable {
        package var taskID: String
        package var messages: [ChatMessage]
        /// The number of tokens that the exchange uses of the budget.
        package var tokens: Int
        package var finishReason: String

        /// Whether the exchange begins a turn. If not, it holds tool results, which make no sense without the exchange
        /// before it.
        var startsTurn: Bool { messages.first?.role != .tool }
    }

    /// Distinguishes the conversation from one that is started after its deletion. It is nil until the first exchange
    /// is recorded.
    package var id: String?
    /// The instructions, which are sent first and never dropped.
    package var system: [ChatMessage] = []
    package var exchanges: [Exchange] = []
    /// The instance that generated the last reply, and so has the conversation in its prompt cache.
    package var instance: String?

    package init() {}

    package var tokens: Int { exchanges.reduce(0) { $0 + $1.tokens } }
    package var messages: [ChatMessage] { exchanges.flatMap(\.messages) }

    /// Takes the system messages at the start of `new` as the instructions, if there are any, and returns the rest.
    mutating func takeInstructions(from new: [ChatMessage]) -> [ChatMessage] {
        let instructions = new.prefix { $0.role == .system }
        if !instructions.isEmpty { system = Array(instructions) }
        return Array(new.dropFirst(instructions.count))
    }

    /// Drops the oldest turns if the history exceeds the budget.
    ///
    /// It then frees a quarter of the budget, because each drop invalidates the server's prompt cache.
    mutating func fit(_ budget: Int, before new: [ChatMessage]) {
        guard tokens > budget else { return }
        drop(downTo: budget - budget / 4, before: new)
    }

    /// Drops whole turns, oldest first. The turn that `new` continues with tool results always stays.
    ///
    /// - Returns: Whether any turn was dropped.
    @discardableResult
    mutating func drop(downTo limit: Int, before new: [ChatMessage]) -> Bool {
        drop(downTo: limit, keepsLastTurn: new.first?.role == .tool)
    }

    /// Drops the older half of the history, but not the last turn.
    ///
    /// - Returns: Whether any turn was dropped.
    package mutating func dropOlderHalf() -> Bool { drop(downTo: tokens / 2, keepsLastTurn: true) }

    private mutating func drop(downTo limit: Int, keepsLastTurn: Bool) -> Bool {
        // The history may only be cut where a turn starts.
        var boundaries = exchanges.indices.filter { exchanges[$0].startsTurn }
        if !keepsLastTurn { boundaries.append(exchanges.count) }

        var droppedCount = 0
        var remainingTokens = tokens
        for boundary in boundaries where remainingTokens > limit {
            remainingTokens -= exchanges[droppedCount..<boundary].reduce(0) { $0 + $1.tokens }
            droppedCount = boundary
        }

        exchanges.removeFirst(droppedCount)
        return droppedCount > 0
    }

    /// Builds the exchange for new messages and the reply that the model gave after this history.
    ///
    /// A server counts only the whole prompt. The tokens that the history does not account for are divided by size
    /// between the new messages on one side, and the instructions and tools on the other.
    func exchange(
        taskID: String,
        new: [ChatMessage],
        tools: [CeleryValue],
        completion: ModelCompletion
    ) -> Exchange {
        var reply = completion.message
        // A model needs its reasoning again only to continue after a tool call.
        if reply.toolCalls.isEmpty { reply.thinking = "" }

        let newSize = Self.size(of: new)
        let fixedSize = Self.size(of: system) + tools.reduce(0) { $0 + $1.plainJSON.count }
        let unaccountedTokens = completion.promptTokens.map { $0 - tokens }
        let newTokens = Self.share(of: unaccountedTokens, size: newSize, totalSize: newSize + fixedSize)
        let replyTokens = Self.share(
            of: completion.answerTokens,
            size: Self.size(of: [reply]),
            totalSize: Self.size(of: [completion.message])
        )

        return Exchange(
            taskID: taskID,
            messages: new + [reply],
            tokens: newTokens + replyTokens,
            finishReason: completion.finishReason
        )
    }

    /// Returns the share of the tokens that falls to `size` bytes out of `totalSize`, rounded up.
    ///
    /// Without a plausible count from the server, it assumes three bytes per token, which errs towards too many tokens.
    private static func share(of tokens: Int?, size: Int, totalSize: Int) -> Int {
        guard let tokens, (1...Int(Int32.max)).contains(tokens), totalSize > 0 else { return (size + 2) / 3 }
        return (tokens * size + totalSize - 1) / totalSize
    }

    /// The size of the messages in bytes. The JSON around each message stands in for the markers of the chat template.
    private static func size(of messages: [ChatMessage]) -> Int { messages.reduce(0) { $0 + $1.json.plainJSON.count } }
}

extension Conversation {
    /// Returns the recorded reply of an exchange, marked as a cached response from Redis.
    package func answer(at index: Int, model: String) -> InferenceAnswer {
        let reply = exchanges[index].messages.last ?? ChatMessage(.assistant, "")
        var completion = ModelCompletion(text: reply.content, finishReason: exchanges[index].finishReason)
        completion.thinking = reply.thinking
        completion.toolCalls = reply.toolCalls
        return InferenceAnswer(
            model: model,
            completion: completion,
            instance: instance ?? "",
            cached: .redis,
            isShared: false,
            upstream: .zero
        )
    }
}
