import CeleryProtocol
import ChardHTTP
import ChardIO
import Synchronization

/// A server with Ollama's own API (https://github.com/ollama/ollama/blob/main/docs/api.md).
///
/// Generations are always streamed, so that a server that fell silent is told from one that has much to say.
package struct OllamaServer: ModelServer {
    package let address: String
    private let key: String?
    private let limits: ModelServerLimits
    private let client: HTTPClientSettings

    /// - Parameters:
    ///   - address: `http://host:11434`, without a path.
    ///   - key: For a proxy that asks for `Authorization: Bearer …`.
    package init(address: String, key: String? = nil, limits: ModelServerLimits = .init(), client: HTTPClientSettings = .init()) {
        self.address = address
        self.key = key
        self.limits = limits
        self.client = client
    }

    package func models() async throws -> [String] {
        try ModelServerCall.decode(Tags.self, try await call("/api/tags").get()).models.map(\.name)
    }

    package func complete(
        _ request: ModelRequest,
        onPiece: @escaping @Sendable (ModelPiece) -> Void
    ) async throws -> ModelCompletion {
        // By default Ollama silently cuts a long prompt (`truncate`), and forgets its start to make room (`shift`).
        var body = CeleryValue.compacting([
            "model": .string(request.model), "options": CeleryValue(sorting: .object(request.options)),
            "stream": .bool(true), "truncate": .bool(false), "shift": .bool(false), "format": request.format,
            "tools": request.tools.isEmpty ? nil : .array(request.tools),
        ])
        if let think = request.think {
            body[member: "think"] = think.effort.map(CeleryValue.string) ?? .bool(think == .on)
        }
        let path: String
        switch request.input {
        case .prompt(let prompt, let system):
            path = "/api/generate"
            body[member: "prompt"] = .string(prompt)
            body[member: "system"] = system.map(CeleryValue.string)
        case .messages(let messages):
            path = "/api/chat"
            body[member: "messages"] = .array(messages.linkingToolResults().map(\.json))
        }
        let reading = Mutex(CompletionReading())
        try await call(path).stream(body) { bytes in
            guard !bytes.isEmpty else { return }
            let line = try ModelServerCall.decode(Line.self, bytes)
            if let error = line.error { throw ModelServerError.reported(status: 200, message: error) }
            let piece = ModelPiece(
                text: line.response ?? line.message?.content ?? "",
                thinking: line.thinking ?? line.message?.thinking ?? ""
            )
            let calls = line.message?.toolCalls == nil ? [] : try Self.toolCalls(in: bytes)
            reading.withLock { $0.add(piece, calls, line) }
            if !piece.isEmpty { onPiece(piece) }
        }
        return try reading.withLock { try $0.finished() }
    }

    /// Parses the line again, because `Decodable` loses the order of the arguments.
    private static func toolCalls(in line: [UInt8]) throws -> [CompletionReading.PartialCall] {
        guard let calls = try? CeleryValue(plainJSON: line)["message"]?["tool_calls"]?.arrayValue else {
            throw ModelServerError.garbage(ModelServerCall.excerpt(line))
        }
        return calls.map { call in
            CompletionReading.PartialCall(
                id: call["id"]?.stringValue ?? "",
                name: call["function"]?["name"]?.stringValue ?? "",
                arguments: call["function"]?[member: "arguments"]?.plainJSONText ?? "{}"
            )
        }
    }

    package func embed(_ texts: [String], model: String) async throws -> ModelEmbeddings {
        // Otherwise it cuts off what is too long, and says nothing.
        let body: CeleryValue = [
            "model": .string(model), "input": .array(texts.map(CeleryValue.string)), "truncate": .bool(false),
        ]
        let answer = try ModelServerCall.decode(Embeddings.self, try await call("/api/embed").post(body))
        guard answer.embeddings.count == texts.count else {
            throw ModelServerError.garbage("\(answer.embeddings.count) vectors for \(texts.count) texts")
        }
        return ModelEmbeddings(vectors: answer.embeddings, tokens: answer.promptEvalCount)
    }

    private func call(_ path: String) -> ModelServerCall {
        ModelServerCall(url: address + path, key: key, limits: limits, client: client) { body in
            (try? ModelServerCall.decode(Problem.self, body))?.error
        }
    }
}

extension OllamaServer {
    private struct Tags: Decodable {
        struct Model: Decodable { var name: String }
        var models: [Model]
    }

    private struct Problem: Decodable { var error: String }

    private struct Embeddings: Decodable {
        var embeddings: [[Float]]
        var promptEvalCount: Int?

        enum CodingKeys: String, CodingKey {
            case embeddings
            case promptEvalCount = "prompt_eval_count"
        }
    }

    /// One line of a streamed answer.
    fileprivate struct Line: Decodable {
        struct Message: Decodable {
            struct Call: Decodable {}
            var content: String?
            var thinking: String?
            var toolCalls: [Call]?

            enum CodingKeys: String, CodingKey {
                case content, thinking
                case toolCalls = "tool_calls"
            }
        }
        var response: String?
        var thinking: String?
        var message: Message?
        var error: String?
        var done: Bool?
        var doneReason: String?
        var promptEvalCount: Int?
        var evalCount: Int?

        enum CodingKeys: String, CodingKey {
            case response, thinking, message, error, done
            case doneReason = "done_reason"
            case promptEvalCount = "prompt_eval_count"
            case evalCount = "eval_count"
        }
    }
}

extension CompletionReading {
    fileprivate mutating func add(_ piece: ModelPiece, _ newCalls: [PartialCall], _ line: OllamaServer.Line) {
        append(piece)
        for call in newCalls { calls[calls.count] = call }
        guard line.done == true else { return }
        isComplete = true
        finishReason = line.doneReason
        promptTokens = line.promptEvalCount
        answerTokens = line.evalCount
    }
}
