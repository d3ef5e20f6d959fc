import CeleryProtocol

/// A model's request to call a function.
package struct ToolCall: Sendable, Hashable {
    /// The call's ID, which is empty if neither the caller nor the server has assigned one.
    package var id: String
    package var name: String
    /// The function's arguments, which are always a JSON object.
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
            arguments = Self.parseArguments(text) ?? .null
        }
        guard arguments.mapValue != nil else { return nil }
        self.init(id: json["id"]?.stringValue ?? "", name: name, arguments: arguments)
    }

    /// Parses arguments that arrived as JSON text. An empty text means no arguments.
    private static func parseArguments(_ text: String) -> CeleryValue? {
        guard !text.isEmpty else { return [:] as CeleryValue }
        return try? CeleryValue(plainJSON: Array(text.utf8))
    }

    /// The call in the form of Chard's results, which Ollama accepts too.
    package var json: CeleryValue { json(arguments: arguments) }

    /// The call with its arguments in another form, such as the JSON text that OpenAI expects.
    func json(arguments: CeleryValue) -> CeleryValue {
        let function: CeleryValue = ["name": .string(name), "arguments": arguments]
        return .compacting(["id": id.isEmpty ? nil : .string(id), "type": "function", "function": function])
    }
}

extension ToolCall: Codable {
    /// The arguments are JSON text, because keyed containers do not keep their order.
    private struct Stored: Codable {
        let id: String
        let name: String
        let arguments: String
    }

    package init(from decoder: any Decoder) throws {
        let call = try Stored(from: decoder)
        self.init(id: call.id, name: call.name, arguments: try CeleryValue(plainJSON: Array(call.arguments.utf8)))
    }

    package func encode(to encoder: any Encoder) throws {
        try Stored(id: id, name: name, arguments: arguments.plainJSONText).encode(to: encoder)
    }
}
