import CeleryProtocol
import ChardAIClients
import ChardHTTP
import ChardIO
import Foundation

/// The names under which answers are kept: a hash of all that decides the answer.
enum CacheKey {
    /// Of a generation or a chat.
    static func completion(_ request: ModelRequest) -> String {
        let settings: [CeleryValue] = [
            .string(ModelName.key(request.model)), CeleryValue(sorting: .object(request.options)),
            request.format ?? .null, .array(request.tools), .string(request.think?.rawValue ?? ""),
        ]
        return hash(CeleryValue.array(settings + input(of: request)).plainJSON)
    }

    /// The key in the releases before tools and thinking; nil for a request that uses either.
    static func formerCompletion(_ request: ModelRequest) -> String? {
        guard request.tools.isEmpty, request.think == nil else { return nil }
        let settings: [CeleryValue] = [
            .string(ModelName.full(request.model)), CeleryValue(sorting: .object(request.options)),
            request.format ?? .null,
        ]
        let text = Data(CeleryValue.array(settings + input(of: request)).plainJSON)
        return try? hash(JSONDecoder().decode(JSONValue.self, from: text).sortedBytes())
    }

    private static func input(of request: ModelRequest) -> [CeleryValue] {
        switch request.input {
        case .prompt(let prompt, let system): ["prompt", .string(prompt), system.map(CeleryValue.string) ?? .null]
        case .messages(let messages): ["messages", .array(messages.map(\.json))]
        }
    }

    /// Of one embedded text.
    static func embedding(_ text: String, model: String) -> String {
        hash(Array("embed\0\(ModelName.key(model))\0\(text)".utf8))
    }

    /// The key in the releases that kept the case of a model's name; nil if it is the same.
    static func formerEmbedding(_ text: String, model: String) -> String? {
        let name = ModelName.full(model)
        return name == ModelName.key(model) ? nil : hash(Array("embed\0\(name)\0\(text)".utf8))
    }

    /// A hit shows that somebody has sent the same request, so each owner has keys of its own.
    ///
    /// - Parameter owner: Empty for a request without a tenant or a client.
    static func scoped(_ key: String, to owner: String) -> String {
        owner.isEmpty ? key : hash(Array("owner\0\(key)\0\(owner)".utf8))
    }

    private static func hash(_ bytes: [UInt8]) -> String {
        Digest.hex(Digest.sha256(bytes))
    }
}
