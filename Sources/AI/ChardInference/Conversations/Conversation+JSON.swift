import ChardAIClients

/// The stored form, which docs/agents.md describes.
extension Conversation {
    /// - Throws: `InferenceError.invalid` if it is not a conversation.
    package init(_ json: OrderedJSON) throws {
        guard let exchanges = json["exchanges"]?.array else { throw InferenceError.invalid("exchanges must be a list") }
        self.init()
        id = json["id"]?.string
        system = try ChatMessages.read(json["system"] ?? .array([]))
        instance = json["instance"]?.string
        self.exchanges = try exchanges.map { exchange in
            guard let tokens = exchange["tokens"]?.integer, (0...Int(Int32.max)).contains(tokens) else {
                throw InferenceError.invalid("each exchange must have a number of tokens")
            }
            return Exchange(
                taskID: exchange["task_id"]?.string ?? "",
                messages: try ChatMessages.read(exchange["messages"] ?? .null),
                tokens: tokens,
                finishReason: exchange["finish_reason"]?.string ?? ""
            )
        }
    }

    package var json: OrderedJSON {
        let exchanges = exchanges.map { exchange -> OrderedJSON in
            [
                "task_id": .string(exchange.taskID), "messages": .array(exchange.messages.map(\.json)),
                "tokens": .integer(exchange.tokens), "finish_reason": .string(exchange.finishReason),
            ]
        }
        return [
            "system": .array(system.map(\.json)), "exchanges": .array(exchanges),
            "instance": instance.map(OrderedJSON.string), "id": id.map(OrderedJSON.string),
        ]
    }
}
