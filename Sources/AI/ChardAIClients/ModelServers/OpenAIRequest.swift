import CeleryProtocol
import ChardHTTP
import Foundation

/// A completion request in OpenAI's API. Servers differ in what they accept, so it can adapt to a rejection.
struct OpenAIRequest {
    private(set) var path = "/chat/completions"
    private(set) var body: CeleryValue
    private let request: ModelRequest

    /// The names under which Ollama's options are sent, where they differ. The repeat penalty has two, because
    /// llama.cpp and vLLM each ignore the other's.
    private static let optionNames = [
        "num_predict": ["max_tokens"],
        "num_keep": ["n_keep"],
        "repeat_penalty": ["repeat_penalty", "repetition_penalty"],
    ]
    private static let jsonObject: CeleryValue = ["type": "json_object"]

    init(_ request: ModelRequest) {
        self.request = request
        body = .compacting([
            "model": .string(request.model),
            "stream": .bool(true),
            "stream_options": ["include_usage": .bool(true)],
            "messages": .array(Self.messages(of: request).map(Self.json)),
            "response_format": request.format.map(Self.responseFormat),
            "tools": request.tools.isEmpty ? nil : .array(request.tools),
        ])
        addOptions()
        addThinking()
    }

    private static func messages(of request: ModelRequest) -> [ChatMessage] {
        switch request.input {
        case .prompt(let text, let system?):
            [ChatMessage(.system, system), ChatMessage(.user, text)]
        case .prompt(let text, nil):
            [ChatMessage(.user, text)]
        case .messages(let messages):
            messages.linkingToolResults()
        }
    }

    private mutating func addOptions() {
        for (option, value) in request.options.sorted(by: { $0.key < $1.key }) {
            // For Ollama, a limit of 0 or less means none.
            if option == "num_predict", case .integer(...0) = value { continue }
            for name in Self.optionNames[option] ?? [option] {
                body[member: name] = CeleryValue(sorting: value)
            }
        }
    }

    /// Asks for reasoning both through the chat template and through OpenAI's own field.
    private mutating func addThinking() {
        guard let think = request.think else { return }
        let effort = think.effort.map(CeleryValue.string)
        body[member: "chat_template_kwargs"] = .compacting([
            "enable_thinking": .bool(think != .off),
            "reasoning_effort": effort,
        ])
        body[member: "reasoning_effort"] = effort
    }

    /// Rephrases the request after the server has rejected it with this message.
    ///
    /// - Returns: False if no other phrasing is left to try.
    mutating func adapt(to message: String) -> Bool {
        renameTokenLimit(after: message)
            || dropTemplateArguments(after: message)
            || dropSchema(after: message)
            || switchToTextCompletion(after: message)
    }

    /// OpenAI's newer models accept only `max_completion_tokens`, and other servers only `max_tokens`.
    private mutating func renameTokenLimit(after message: String) -> Bool {
        guard message.contains("max_completion_tokens"), let limit = body[member: "max_tokens"] else { return false }
        body[member: "max_tokens"] = nil
        body[member: "max_completion_tokens"] = limit
        return true
    }

    /// A server that rejects arguments for the chat template is asked through `reasoning_effort` alone.
    private mutating func dropTemplateArguments(after message: String) -> Bool {
        guard message.contains("chat_template_kwargs"), body[member: "chat_template_kwargs"] != nil else {
            return false
        }
        let defaultEffort = request.think == .off ? "none" : "medium"
        body[member: "chat_template_kwargs"] = nil
        body[member: "reasoning_effort"] = .string(request.think?.effort ?? defaultEffort)
        return true
    }

    /// The format "json" needs no schema, so a server that rejects schemas is asked for `json_object`.
    private mutating func dropSchema(after message: String) -> Bool {
        guard message.contains("response_format") || message.contains("json_schema"),
            request.format?.stringValue != nil,
            body[member: "response_format"] != Self.jsonObject
        else { return false }
        body[member: "response_format"] = Self.jsonObject
        return true
    }

    /// A model that was not trained for conversations can still continue a text.
    private mutating func switchToTextCompletion(after message: String) -> Bool {
        guard message.contains("chat template"),
            body[member: "prompt"] == nil,
            case .prompt(let prompt, nil) = request.input
        else { return false }
        path = "/completions"
        body[member: "messages"] = nil
        body[member: "prompt"] = .string(prompt)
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
        let members: KeyValuePairs<String, CeleryValue?> = [
            "role": .string(message.role.rawValue),
            "content": message.images.isEmpty ? .string(message.content) : .array([text] + message.images.map(image)),
            "reasoning_content": message.thinking.isEmpty ? nil : .string(message.thinking),
            "tool_calls": calls.isEmpty ? nil : .array(calls),
            "tool_call_id": message.toolCallID.map(CeleryValue.string),
        ]
        return .compacting(members, others: message.others)
    }

    /// Wraps an image in a data URL. The image's first bytes reveal its media type.
    private static func image(_ base64: String) -> CeleryValue {
        let signatures = ["iVBOR": "png", "R0lGO": "gif", "UklGR": "webp"]
        let type = signatures[String(base64.prefix(5))] ?? "jpeg"
        return ["type": "image_url", "image_url": ["url": .string("data:image/\(type);base64,\(base64)")]]
    }
}
