import ChardAIClients
import ChardHTTP

extension ModelRequest {
    /// Whether the options make the model give the same answer each time. By default a model samples at random.
    var isDeterministic: Bool {
        if case .integer(0...)? = options["seed"] { return true }
        return options["top_k"] == .integer(1) || [.integer(0), .number(0)].contains(options["temperature"])
    }

    /// The smallest request to the same model, if this one has anything that could make a healthy server fail.
    var control: ModelRequest? {
        if case .prompt = input, options.isEmpty, format == nil, think == nil { return nil }
        return ModelRequest(model: model, input: .prompt("Hi", system: nil), options: ["num_predict": .integer(1)])
    }

    /// Why a completion is not an answer to this request; nil if it is one.
    func problem(with completion: ModelCompletion) -> String? {
        guard completion.toolCalls.isEmpty else { return nil }
        let isCutOff = completion.finishReason == "length"
        if completion.text.isEmpty, !completion.thinking.isEmpty {
            return isCutOff
                ? "the model reached its token limit while thinking; raise num_predict or pass think=False"
                : "the model stopped after thinking, without an answer; change the prompt or pass think=False"
        }
        // Ollama discards a tool call that it cannot parse.
        if completion.text.isEmpty, !tools.isEmpty, isCutOff || completion.answerTokens ?? 0 > 1 {
            return isCutOff
                ? "the model reached its token limit in the middle of a tool call; raise num_predict"
                : "the model wrote a tool call that the server could not parse; describe the tools more clearly"
        }
        if format != nil, !isCutOff, (try? OrderedJSON(parsing: Array(completion.text.utf8))) == nil {
            return "the answer is not JSON, so the server did not apply format; simplify the schema, or pass no tools"
        }
        return nil
    }
}
