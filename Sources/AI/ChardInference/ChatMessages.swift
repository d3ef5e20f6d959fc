import CeleryProtocol
import ChardAIClients
import OrderedCollections

/// Reads and checks the messages and tools that a caller has sent.
package enum ChatMessages {
    private static let known: Set = [
        "role", "content", "thinking", "reasoning_content", "tool_calls", "tool_call_id", "tool_name", "images",
    ]

    /// Accepts the forms of both Ollama and OpenAI.
    ///
    /// - Throws: `InferenceError.invalid` with the path of the wrong value.
    package static func read(_ json: CeleryValue) throws -> [ChatMessage] {
        guard let messages = json.arrayValue else {
            throw InferenceError.invalid("messages must be a list of maps with role and content")
        }
        return try messages.enumerated().map { try message($1, at: "messages[\($0)]") }
    }

    /// - Throws: `InferenceError.invalid` unless each tool is a function with a name.
    static func check(tools: [CeleryValue]) throws {
        for (number, tool) in tools.enumerated() {
            let function = tool["function"]
            guard tool["type"]?.stringValue == "function", function?["name"]?.stringValue?.isEmpty == false,
                (function?[member: "parameters"] ?? [:]).mapValue != nil
            else {
                throw InferenceError.invalid(
                    #"tools[\#(number)] must be {"type": "function", "function": {"name": …, "parameters": {…}}}"#
                )
            }
        }
    }

    private static func message(_ json: CeleryValue, at path: String) throws -> ChatMessage {
        func wrong(_ name: String, _ expected: String) -> InferenceError {
            .invalid("\(path).\(name) must be \(expected)")
        }
        func text(_ name: String) throws -> String? {
            guard let value = json[member: name] else { return nil }
            guard let text = value.stringValue else { throw wrong(name, "a string") }
            return text
        }
        func list<Item>(_ name: String, of expected: String, _ read: (CeleryValue) -> Item?) throws -> [Item] {
            guard let value = json[member: name] else { return [] }
            guard let items = value.arrayValue?.compactMap(read), items.count == value.arrayValue?.count else {
                throw wrong(name, "a list of \(expected)")
            }
            return items
        }
        guard let members = json.mapValue else {
            throw InferenceError.invalid("\(path) must be a map with role and content")
        }
        guard let role = json["role"]?.stringValue.flatMap(ChatMessage.Role.init) else {
            throw wrong("role", ChatMessage.Role.allCases.map(\.rawValue).joined(separator: ", "))
        }
        guard let content = try text("content") ?? (role == .assistant ? "" : nil) else {
            throw wrong("content", "a string")
        }
        var message = ChatMessage(role, content)
        message.thinking = try text("thinking") ?? text("reasoning_content") ?? ""
        message.toolCalls = try list("tool_calls", of: #"{"function": {"name": …, "arguments": {…}}}"#, ToolCall.init)
        message.toolCallID = try text("tool_call_id")
        message.toolName = try text("tool_name")
        message.images = try list("images", of: "Base64 strings") { $0.stringValue }
        message.others = members.filter { !known.contains($0.key) }
        return message
    }
}
