import Foundation

extension ModelServerError {
    /// Messages with which Ollama and llama.cpp report a mistake in the request as a server error.
    private static let requestMistakes = [
        "invalid json schema",
        "invalid format",
        "schema conversion failed",
        "required for format",
        "failed to parse grammar",
        "failed to parse input",
        "failed to parse messages",
        "failed to parse tool",
        "jinja exception",
        "requires --jinja",
        "input is not supported",
        "does not logits computation",
        "too large to process",
        "exceeds the context length",
        "unsupported value: nan",
    ]

    /// Classifies a server error, or an error in the middle of a stream (status 200), by its cause.
    static func reported(status: Int, message: String, retryAfter: Duration? = nil) -> ModelServerError {
        let text = message.lowercased()
        if status == 503, text.contains("loading model") { return .loading }

        let isUnsupported = status == 501
        let isRequestMistake = [200, 500].contains(status) && requestMistakes.contains(where: text.contains)
        // OpenAI's response to a request that alone exceeds the tokens per minute, so that waiting cannot help.
        let exceedsRateLimit = status == 429 && text.hasPrefix("request too large")
        if isUnsupported || isRequestMistake || exceedsRateLimit {
            return .refused(status: status, message: message)
        }
        return .failed(status: status, message: message, retryAfter: retryAfter)
    }

    /// Whether the message of a rejection says that the input exceeds the model's context.
    package static func meansTooLong(_ message: String) -> Bool {
        ["context length", "context size", "context window", "too large to process"].contains(where: message.contains)
    }
}
