import CeleryProtocol

/// A model's request to call a function.
package struct ToolCall: Sendable, Hashable {
    /// Empty if the caller or the server has assigned none.
    package var id: String
    package var name: String
    /// An object.
    package var arguments: CeleryValue

    package init(id: String, name: String, arguments: CeleryValue) {
        self.id = id
        self.name = name
        self.arguments = arguments
    }

    /// Reads the form of either API: Ollama's arguments are an object, and OpenAI's are the JSON text of one.
    package init?(_ json: CeleryValue) {
        guard let name = json["function"]?["name"]?.stringValue, !name.isEmpty else { return nil }
        var arguments = json["function"]?[member: "arguments"] ?? [:]
        if let text = arguments.stringValue {
            arguments = text.isEmpty ? [:] : (try? CeleryValue(plainJSON: Array(text.utf8))) ?? .null
        }
        guard arguments.mapValue != nil else { return nil }
        self.init(id: json["id"]?.stringValue ?? "", name: name, arguments: arguments)
    }

    /// The form of Chard's results, which Ollama accepts too.
    package var json: CeleryValue { json(arguments: arguments) }

    func json(arguments: CeleryValue) -> CeleryValue {
        let function: CeleryValue = ["name": .string(name), "arguments": arguments]
        return .compacting(["id": id.isEmpty ? nil : .string(id), "type": "function", "function": function])
    }
}

extension ToolCall: Codable {
    /// The arguments are JSON text, because keyed containers do not keep their order.
    private struct Stored: Codable {
        let id, name, arguments: String
    }

    package init(from decoder: any Decoder) throws {
        let call = try Stored(from: decoder)
        self.init(id: call.id, name: call.name, arguments: try CeleryValue(plainJSON: Array(call.arguments.utf8)))
    }

    package func encode(to encoder: any Encoder) throws {
        try Stored(id: id, name: name, arguments: arguments.plainJSONText).encode(to: encoder)
    }
}
