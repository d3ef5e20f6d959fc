public import CeleryWorker
import ChardAIClients
import ChardBuiltinTasks
import ChardHTTP

/// The pool of model servers, with the load balancing, failover, batching and caching of the built-in tasks.
///
/// While no server can serve a model, calls throw a `TaskRetry`. Do not catch it. Other errors are `ExceptionRecord`s.
public struct Inference: Sendable {
    /// One message of a conversation.
    public struct Message: Sendable {
        let message: ChatMessage

        public static func system(_ text: String) -> Message { Message(message: ChatMessage(.system, text)) }
        public static func user(_ text: String) -> Message { Message(message: ChatMessage(.user, text)) }
        public static func assistant(_ text: String) -> Message { Message(message: ChatMessage(.assistant, text)) }
    }

    /// A model's response.
    public struct Completion: Sendable {
        public let text: String
        /// Whether the response was cut off at the token limit.
        public let isTruncated: Bool
        /// The number of tokens in the prompt, or nil if the server does not count them.
        public let promptTokens: Int?
        /// The number of tokens in the response, or nil if the server does not count them.
        public let answerTokens: Int?
    }

    let access: StoreAccess

    /// Generates a model's response to a prompt.
    ///
    /// - Parameters:
    ///   - prompt: The user's text.
    ///   - model: The model's name on the servers.
    ///   - system: The system prompt.
    ///   - options: The model's options, under Ollama's names: `["temperature": 0, "num_predict": 200]`.
    ///   - format: `"json"`, or a JSON schema that the response must follow.
    public func generate(
        _ prompt: String,
        model: String,
        system: String? = nil,
        options: CeleryMap = [:],
        format: CeleryValue? = nil
    ) async throws -> Completion {
        try await complete(.prompt(prompt, system: system), model: model, options: options, format: format)
    }

    /// Generates the next message of a conversation. The other parameters are those of `generate`.
    public func chat(
        _ messages: [Message],
        model: String,
        options: CeleryMap = [:],
        format: CeleryValue? = nil
    ) async throws -> Completion {
        try await complete(.messages(messages.map(\.message)), model: model, options: options, format: format)
    }

    /// Returns the vectors of up to `inference.max_texts` texts, in their order. The default model is
    /// `inference.embedding_model`.
    ///
    /// The vector of a single text is cached for all workers, and those of several only in this worker's memory.
    public func embed(_ texts: [String], model: String? = nil) async throws -> [[Float]] {
        try await embed(texts, model: model, isBulk: texts.count > 1)
    }

    func embed(_ texts: [String], model: String?, isBulk: Bool) async throws -> [[Float]] {
        guard !texts.isEmpty else { return [] }
        return try await access.call {
            try await $0.embed(texts, model: model, isBulk: isBulk, owner: access.cacheOwner)
        }
    }

    private func complete(
        _ input: ModelRequest.Input,
        model: String,
        options: CeleryMap,
        format: CeleryValue?
    ) async throws -> Completion {
        let completion = try await access.call { stores in
            let request = ModelRequest(
                model: model,
                input: input,
                options: try CeleryDecoder().decode([String: JSONValue].self, from: .map(options)),
                format: try format?.unlessNull?.forModel(name: "format")
            )
            return try await stores.complete(request, owner: access.cacheOwner)
        }
        return Completion(
            text: completion.text,
            isTruncated: completion.finishReason == "length",
            promptTokens: completion.promptTokens,
            answerTokens: completion.answerTokens
        )
    }
}
