import ChardAIClients

/// Calls to one instance of a model server. A call may take minutes to start responding, so it is cancelled if the
/// instance fails its health checks. While the instance is unavailable, calls throw a `ServerOutage`.
extension PoolMember: ModelServer {
    /// The statuses of failures that a request may have caused. A stream that fails after it has begun has 200.
    private static let ambiguousStatuses = [500, 200]

    var address: String { server.address }

    func models() async throws -> [String] { try await server.models() }

    func complete(
        _ request: ModelRequest,
        onPiece: @escaping @Sendable (ModelPiece) -> Void
    ) async throws -> ModelCompletion {
        try await call(request.model) { name in
            var renamedRequest = request
            renamedRequest.model = name
            return try await self.completeAndDiagnose(renamedRequest) { piece in
                self.health.responded()
                onPiece(piece)
            }
        }
    }

    func embed(_ texts: [String], model: String) async throws -> ModelEmbeddings {
        try await call(model) { name in
            let embeddings = try await self.server.embed(texts, model: name)
            guard embeddings.vectors.allSatisfy({ !$0.isEmpty && $0.allSatisfy(\.isFinite) }) else {
                throw ModelServerError.garbage("a vector is empty or contains non-finite numbers")
            }
            return embeddings
        }
    }

    /// Requests a completion, and finds out whether a failure is the server's fault or the request's.
    ///
    /// Some requests make a healthy server fail: a bad pattern in a schema crashes Ollama's model runner, for example.
    /// A control request shows whether the failure should count against the server.
    private func completeAndDiagnose(
        _ request: ModelRequest,
        onPiece: @escaping @Sendable (ModelPiece) -> Void
    ) async throws -> ModelCompletion {
        do {
            return try await server.complete(request, onPiece: onPiece)
        } catch let error as ModelServerError {
            guard case .failed(let status, let message, _) = error, Self.ambiguousStatuses.contains(status) else {
                throw error
            }
            guard let control = request.controlRequest else { throw error }

            let isHealthy = (try? await server.complete(control) { _ in }) != nil
            try Task.checkCancellation()
            throw isHealthy ? ModelServerError.failedOnRequest(message) : error
        }
    }

    /// Runs a call behind the circuit breaker.
    ///
    /// - Parameter body: Gets the model's name as the instance spells it.
    private func call<Response: Sendable>(
        _ model: String,
        _ body: @escaping @Sendable (String) async throws -> Response
    ) async throws -> Response {
        // llama.cpp responds with its only model whatever name a request has, so the list must be known first.
        if list.checked == nil { await check() }
        try Task.checkCancellation()
        guard list.has(model) != false else { throw ModelServerError.unknownModel("\(model) is not in its list") }

        let name = list.spelling(of: model)
        do {
            let response = try await health.call(scope: ModelName.key(model), symptom: Self.symptom) {
                try await body(name)
            }
            record(failure: nil, for: model)
            return response
        } catch let error as ModelServerError {
            if case .unknownModel = error { list.noteMissing(model) }
            if error.symptom != .harmless { record(failure: error, for: model) }
            throw error
        }
    }

    private static func symptom(of error: any Error) -> Symptom { (error as? ModelServerError)?.symptom ?? .harmless }
}
