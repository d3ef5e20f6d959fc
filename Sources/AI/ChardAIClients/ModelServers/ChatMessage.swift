import CeleryProtocol
import OrderedCollections

/// One message of a conversation, independent of the server's API.
package struct ChatMessage: Sendable, Hashable {
    package enum Role: String, Sendable, CaseIterable {
        case system, user, assistant, tool
    }

    package var role: Role
    package var content: String
    /// The reasoning that preceded an assistant's message.
    package var thinking = ""
    package var toolCalls: [ToolCall] = []
    /// The call whose result a tool message holds.
    package var toolCallID: String?
    /// The tool whose result a tool message holds.
    package var toolName: String?
    /// The attached images, in Base64.
    package var images: [String] = []
    /// Members that Chard does not know. The server gets them unchanged.
    package var others = CeleryMap()

    package init(_ role: Role, _ content: String) {
        self.role = role
        self.content = content
    }

    /// The message in the form of Chard's results and stored conversations, which is also Ollama's.
    package var json: CeleryValue {
        let members: KeyValuePairs<String, CeleryValue?> = [
            "role": .string(role.rawValue),
            "content": .string(content),
            "thinking": thinking.isEmpty ? nil : .string(thinking),
            "tool_calls": toolCalls.isEmpty ? nil : .array(toolCalls.map(\.json)),
            "tool_call_id": toolCallID.map(CeleryValue.string),
            "tool_name": toolName.map(CeleryValue.string),
            "images": images.isEmpty ? nil : .array(images.map(CeleryValue.string)),
        ]
        return .compacting(members, others: others)
    }

    /// Whether this tool message can hold the result of a call. Without an ID or a name, it matches every call.
    fileprivate func canBeResult(of call: ToolCall) -> Bool {
        if let toolCallID { return call.id == toolCallID }
        if let toolName { return call.name == toolName }
        return true
    }
}

extension [ChatMessage] {
    /// Gives each tool result both the ID of its call, which OpenAI needs, and the tool's name, which Ollama needs.
    /// A result with neither belongs to the first call that has no result yet.
    func linkingToolResults() -> [ChatMessage] {
        var pendingCalls: [ToolCall] = []
        return enumerated().map { position, message in
            var message = message
            for index in message.toolCalls.indices where message.toolCalls[index].id.isEmpty {
                message.toolCalls[index].id = "call_\(position)_\(index)"
            }

            switch message.role {
            case .assistant:
                pendingCalls = message.toolCalls
            case .tool:
                if let index = pendingCalls.firstIndex(where: message.canBeResult(of:)) {
                    let call = pendingCalls.remove(at: index)
                    message.toolCallID = call.id
                    message.toolName = call.name
                }
            case .system, .user:
                break
            }
            return message
        }
    }
}
