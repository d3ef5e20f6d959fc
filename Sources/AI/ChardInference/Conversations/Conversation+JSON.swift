import CeleryProtocol
import ChardAIClients

/// Converts a conversation to and from its stored form, which docs/reference/stored-data.md describes.
extension Conversation {
    /// Reads a stored conversation.
    ///
    /// - Throws: `InferenceError.invalid` if the value is not a conversation.
    package init(_ json: CeleryValue) throws {
        guard let exchanges = json["exchanges"]?.arrayValue else {
            throw InferenceError.invalid("exchanges must be a list")
        }
        self.init()
        id = json["id"]?.stringValue
        system = try ChatMessages.read(json[member: "system"] ?? .array([]))
        instance = json["instance"]?.stringValue
        self.exchanges = try exchanges.map { exchange in
            guard let tokens = exchange["tokens"]?.intValue, (0...Int(Int32.max)).contains(tokens) else {
                throw InferenceError.invalid("each exchange must have a number of tokens")
            }
            return Exchange(
                taskID: exchange["task_id"]?.stringValue ?? "",
                messages: try ChatMessages.read(exchange["messages"] ?? .null),
                tokens: tokens,
                finishReason: exchange["finish_reason"]?.stringValue ?? ""
            )
        }
    }

    /// The conversation in its stored form.
    package var json: CeleryValue {
        let exchanges = exchanges.map { exchange -> CeleryValue in
            [
                "task_id": .string(exchange.taskID),
                "messages": .array(exchange.messages.map(\.json)),
                "tokens": .int(exchange.tokens),
                "finish_reason": .string(exchange.finishReason),
            ]
        }
        return .compacting([
            "system": .array(system.map(\.json)),
            "exchanges": .array(exchanges),
            "instance": instance.map(CeleryValue.string),
            "id": id.map(CeleryValue.string),
        ])
    }
}
