import CeleryProtocol
import ChardIO
import Synchronization

/// A server that speaks OpenAI's API (https://platform.openai.com/docs/api-reference), such as vLLM or llama.cpp's.
///
/// Options have Ollama's names; those that OpenAI calls otherwise are renamed, others are passed on as they are.
package struct OpenAIServer: ModelServer {
    package let address: String
    private let key: String?
    private let limits: ModelServerLimits
    private let client: HTTPClientSettings

    /// - Parameter address: `http://host:8000/v1`; the version belongs to it.
    package init(address: String, key: String? = nil, limits: ModelServerLimits = .init(), client: HTTPClientSettings = .init()) {
        self.address = address
        self.key = key
        self.limits = limits
        self.client = client
    }

    package func models() async throws -> [String] {
        try ModelServerCall.decode(Models.self, try await call("/models").get()).data.map(\.id)
    }

    package func complete(
        _ request: ModelRequest,
        onPiece: @escaping @Sendable (ModelPiece) -> Void
    ) async throws -> ModelCompletion {
        var request = OpenAIRequest(request)
        while true {
            do {
                return try await stream(request, onPiece)
            } catch let error as ModelServerError {
                guard case .refused(400..., let message) = error, request.adapt(to: message) else { throw error }
            }
        }
    }

    private func stream(
        _ request: OpenAIRequest,
        _ onPiece: @escaping @Sendable (ModelPiece) -> Void
    ) async throws -> ModelCompletion {
        let reading = Mutex(CompletionReading())
        try await call(request.path).stream(request.body) { line in
            guard let event = try Self.event(line) else { return }
            let piece = reading.withLock { $0.add(event) }
            if !piece.isEmpty { onPiece(piece) }
        }
        return try reading.withLock { try $0.finished() }
    }

    package func embed(_ texts: [String], model: String) async throws -> ModelEmbeddings {
        let body: CeleryValue = [
            "model": .string(model), "input": .array(texts.map(CeleryValue.string)), "encoding_format": "float",
        ]
        let answer = try ModelServerCall.decode(Embeddings.self, try await call("/embeddings").post(body))
        let vectors = answer.data.sorted { $0.index < $1.index }
        guard vectors.map(\.index) == Array(texts.indices) else {
            throw ModelServerError.garbage("\(vectors.count) vectors for \(texts.count) texts")
        }
        return ModelEmbeddings(vectors: vectors.map(\.embedding), tokens: answer.usage?.promptTokens)
    }

    private func call(_ path: String) -> ModelServerCall {
        ModelServerCall(url: address + path, key: key, limits: limits, client: client) { body in
            (try? ModelServerCall.decode(Problem.self, body))?.error.message
        }
    }
}
