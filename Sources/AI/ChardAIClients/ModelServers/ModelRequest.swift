import CeleryProtocol
import ChardHTTP

/// What a model is asked to answer.
package struct ModelRequest: Sendable, Hashable {
    package enum Input: Sendable, Hashable {
        case prompt(String, system: String?)
        case messages([ChatMessage])
    }

    /// Whether a model reasons before it answers, and how much.
    package enum Thinking: String, Sendable, Hashable {
        case off, on, low, medium, high

        /// The level, for models that have levels.
        package var effort: String? { self == .off || self == .on ? nil : rawValue }
    }

    package var model: String
    package var input: Input
    /// By Ollama's names (`num_predict`, `temperature`, …).
    package var options: [String: JSONValue]
    /// `"json"`, or a JSON schema that the answer must follow; nil for free text.
    package var format: CeleryValue?
    /// The functions that the model may call, in the form that both APIs share.
    package var tools: [CeleryValue] = []
    /// nil: the model's default.
    package var think: Thinking?
    /// The address of the instance that probably has the start of the prompt in its cache.
    package var preferredInstance: String?

    package init(model: String, input: Input, options: [String: JSONValue] = [:], format: CeleryValue? = nil) {
        self.model = model
        self.input = input
        self.options = options
        self.format = format
    }
}
