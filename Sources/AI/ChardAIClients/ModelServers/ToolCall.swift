/// A model's request to call a function.
package struct ToolCall: Sendable, Hashable, Codable {
    /// Empty if the caller or the server has assigned none.
    package var id: String
    package var name: String
    /// An object.
    package var arguments: OrderedJSON

    package init(id: String, name: String, arguments: OrderedJSON) {
        self.id = id
        self.name = name
        self.arguments = arguments
    }

    /// Reads the form of either API: Ollama's arguments are an object, and OpenAI's are the JSON text of one.
    package init?(_ json: OrderedJSON) {
        guard let name = json["function"]?["name"]?.string, !name.isEmpty else { return nil }
        var arguments = json["function"]?["arguments"] ?? [:]
        if let text = arguments.string {
            arguments = text.isEmpty ? [:] : (try? OrderedJSON(parsing: Array(text.utf8))) ?? .null
        }
        guard arguments.members != nil else { return nil }
        self.init(id: json["id"]?.string ?? "", name: name, arguments: arguments)
    }

    /// The form of Chard's results, which Ollama accepts too.
    package var json: OrderedJSON { json(arguments: arguments) }

    func json(arguments: OrderedJSON) -> OrderedJSON {
        let function: OrderedJSON = ["name": .string(name), "arguments": arguments]
        return ["id": id.isEmpty ? nil : .string(id), "type": "function", "function": function]
    }
}
