import CeleryProtocol
import ChardAIClients
import ChardHTTP

extension ModelRequest {
    /// Whether the options make the model give the same response each time. By default a model samples at random.
    var isDeterministic: Bool {
        // Servers use the lower 32 bits, and pick a random seed if all of them are set.
        if case .integer(let seed)? = options["seed"], seed >= 0, UInt32(truncatingIfNeeded: seed) != .max {
            return true
        }
        return options["top_k"] == .integer(1) || [.integer(0), .number(0)].contains(options["temperature"])
    }

    /// A minimal request to the same model, which shows whether the server works. It is nil if this request has nothing
    /// that could make a healthy server fail.
    var controlRequest: ModelRequest? {
        if case .prompt = input, options.isEmpty, format == nil, think == nil { return nil }
        return ModelRequest(model: model, input: .prompt("Hi", system: nil), options: ["num_predict": .integer(1)])
    }

    /// Describes why a completion is not a usable response to this request. Returns nil if it is usable.
    func problem(with completion: ModelCompletion) -> String? {
        for call in completion.toolCalls {
            if let part = call.arguments.unstorablePart() {
                return "the model called the tool \"\(call.name)\" with arguments that contain \(part)"
            }
        }
        guard completion.toolCalls.isEmpty else { return nil }

        let isCutOff = completion.finishReason == "length"
        if completion.text.isEmpty, let reason = reasonForMissingText(in: completion, isCutOff: isCutOff) {
            return reason
        }

        if format != nil, !isCutOff, (try? CeleryValue(plainJSON: Array(completion.text.utf8))) == nil {
            return "the answer is not JSON; \(adviceOnFormat)"
        }
        return nil
    }

    /// Explains a completion with neither text nor tool calls. Returns nil if the model just had nothing to say.
    private func reasonForMissingText(in completion: ModelCompletion, isCutOff: Bool) -> String? {
        if !completion.thinking.isEmpty {
            return isCutOff
                ? "the model reached its token limit while thinking; raise num_predict or pass think=False"
                : "the model stopped after thinking, without an answer; change the prompt or pass think=False"
        }

        guard !tools.isEmpty else { return nil }
        if isCutOff { return "the model reached its token limit in the middle of a tool call; raise num_predict" }
        // Ollama discards a tool call that it cannot parse, so only the number of tokens shows that there was one.
        guard let tokens = completion.answerTokens, tokens > 1 else { return nil }
        return "the model wrote a tool call that the server could not parse; describe the tools more clearly"
    }

    /// The most likely fix for a response that should have been JSON.
    private var adviceOnFormat: String {
        if case .array(let stops)? = options["stop"], !stops.isEmpty {
            return "the option stop may have cut it short, so remove that option"
        }
        if !tools.isEmpty { return "the server did not apply format, so pass no tools" }
        if format?.mapValue != nil { return "the server did not apply format, so simplify the schema" }
        return "check that the server supports format for this model"
    }
}
