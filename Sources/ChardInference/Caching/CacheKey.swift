import ChardAIClients
import ChardHTTP
import ChardIO

/// The names under which answers are kept: a hash of all that decides the answer.
enum CacheKey {
    /// Of a generation or a chat.
    static func completion(_ request: ModelRequest) -> String {
        var parts: [OrderedJSON] = [
            .string(ModelName.key(request.model)), OrderedJSON(.object(request.options)), request.format ?? .null,
            .array(request.tools), .string(request.think?.rawValue ?? ""),
        ]
        switch request.input {
        case .prompt(let prompt, let system):
            parts += ["prompt", .string(prompt), system.map(OrderedJSON.string) ?? .null]
        case .messages(let messages):
            parts += ["messages", .array(messages.map(\.json))]
        }
        return hash(OrderedJSON.array(parts).bytes)
    }

    /// Of one embedded text.
    static func embedding(_ text: String, model: String) -> String {
        hash(Array("embed\0\(ModelName.key(model))\0\(text)".utf8))
    }

    private static func hash(_ bytes: [UInt8]) -> String {
        Digest.hex(Digest.sha256(bytes))
    }
}
