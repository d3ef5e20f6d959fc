import CeleryProtocol
import ChardHTTP
import Foundation

/// A completion request in OpenAI's API. Servers differ in what they accept, so it can adapt to a rejection.
struct OpenAIRequest {
    private(set) var path = "/chat/completions"
    private(set) var body: CeleryValue
    private let request: ModelRequest

    /// llama.cpp and vLLM each ignore the other's name for the repeat penalty.
    private static let names = [
        "num_predict": ["max_tokens"], "num_keep": ["n_keep"],
        "repeat_penalty": ["repeat_penalty", "repetition_penalty"],
    ]
    private static let jsonObject: CeleryValue = ["type": "json_object"]

    init(_ request: ModelRequest) {
        self.request = request
        let messages =
            switch request.input {
            case .prompt(let text, let system):
                (system.map { [ChatMessage(.system, $0)] } ?? []) + [ChatMessage(.user, text)]
            case .messages(let messages): messages.linkingToolResults()
            }
        body = .compacting([
            "model": .string(request.model), "stream": .bool(true), "stream_options": ["include_usage": .bool(true)],
            "messages": .array(messages.map(Self.json)), "response_format": request.format.map(Self.responseFormat),
            "tools": request.tools.isEmpty ? nil : .array(request.tools),
        ])
        for (name, value) in request.options.sorted(by: { $0.key < $1.key }) {
            // For Ollama, a limit of 0 or less means none.
            if name == "num_predict", case .integer(...0) = value { continue }
            for name in Self.names[name] ?? [name] { body[member: name] = CeleryValue(sorting: value) }
        }
        if let think = request.think {
            let effort = think.effort.map(CeleryValue.string)
            body[member: "chat_template_kwargs"] = .compacting([
                "enable_thinking": .bool(think != .off), "reasoning_effort": effort,
            ])
            body[member: "reasoning_effort"] = effort
        }
    }

    /// Rephrases the request after the server has rejected it with this message.
    ///
    /// - Returns: False if no other phrasing is left to try.
    mutating func adapt(to message: String) -> Bool {
        if message.contains("max_completion_tokens"), let limit = body[member: "max_tokens"] {
            // OpenAI's newer models know no other name for it, other servers only the old one.
            body[member: "max_tokens"] = nil
            body[member: "max_completion_tokens"] = limit
        } else if message.contains("chat_template_kwargs"), body[member: "chat_template_kwargs"] != nil {
            body[member: "chat_template_kwargs"] = nil
            body[member: "reasoning_effort"] = .string(
                request.think?.effort ?? (request.think == .off ? "none" : "medium")
            )
        } else if message.contains("response_format") || message.contains("json_schema"),
            request.format?.stringValue != nil, body[member: "response_format"] != Self.jsonObject
        {
            body[member: "response_format"] = Self.jsonObject
        } else if message.contains("chat template"), body[member: "prompt"] == nil,
            case .prompt(let prompt, nil) = request.input
        {
            // A model that was not trained for conversations can continue a text.
            path = "/completions"
            body[member: "messages"] = nil
            body[member: "prompt"] = .string(prompt)
        } else {
            return false
        }
        return true
    }

    /// "json" is sent as the schema of any object, because llama.cpp ignores `json_object`.
    private static func responseFormat(_ format: CeleryValue) -> CeleryValue {
        let schema: CeleryValue = format.mapValue == nil ? ["type": "object"] : format
        return ["type": "json_schema", "json_schema": ["name": "answer", "schema": schema]]
    }

    private static func json(_ message: ChatMessage) -> CeleryValue {
        let calls = message.toolCalls.map { $0.json(arguments: .string($0.arguments.plainJSONText)) }
        let text: CeleryValue = ["type": "text", "text": .string(message.content)]
        let known: KeyValuePairs<String, CeleryValue?> = [
            "role": .string(message.role.rawValue),
            "content": message.images.isEmpty ? .string(message.content) : .array([text] + message.images.map(image)),
            "reasoning_content": message.thinking.isEmpty ? nil : .string(message.thinking),
            "tool_calls": calls.isEmpty ? nil : .array(calls),
            "tool_call_id": message.toolCallID.map(CeleryValue.string),
        ]
        return .compacting(known, others: message.others)
    }

    private static func image(_ base64: String) -> CeleryValue {
        let signatures = ["iVBOR": "png", "R0lGO": "gif", "UklGR": "webp"]
        let type = signatures[String(base64.prefix(5))] ?? "jpeg"
        return ["type": "image_url", "image_url": ["url": .string("data:image/\(type);base64,\(base64)")]]
    }
}
