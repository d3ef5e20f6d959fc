import ChardAIClients

/// Calls to one instance of a model server. A call may take minutes to start responding, so it is cancelled if the
/// instance fails its health checks.
extension PoolMember: ModelServer {
    /// The statuses of failures that a request may have caused. A stream that fails after it has begun has 200.
    private static let ambiguousStatuses = [500, 200]

    var address: String { server.address }

    func models() async throws -> [String] { try await server.models() }

    func complete(
        _ request: ModelRequest,
        onPiece: @escaping @Sendable (ModelPiece) -> Void
    ) async throws -> ModelCompletion {
        try await whileHealthy { call in
            try await self.whenReady(for: request.model) { name in
                var renamedRequest = request
                renamedRequest.model = name
                return try await self.completeAndDiagnose(renamedRequest) { piece in
                    // From now on the stream shows whether the instance is alive, unless it may pause for a tool call.
                    if request.tools.isEmpty { self.forget(call) }
                    onPiece(piece)
                }
            }
        }
    }

    func embed(_ texts: [String], model: String) async throws -> ModelEmbeddings {
        try await whileHealthy { _ in
            try await self.whenReady(for: model) { try await self.server.embed(texts, model: $0) }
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

    /// Runs a call, and cancels it if the instance fails its health checks before `work` has released it with `forget`.
    private func whileHealthy<Response: Sendable>(
        _ work: @escaping @Sendable (_ call: Int) async throws -> Response
    ) async throws -> Response {
        let call = nextCall()
        let task = Task { try await work(call) }
        remember(call) { task.cancel() }
        defer { forget(call) }

        do {
            return try await withTaskCancellationHandler {
                try await task.value
            } onCancel: {
                task.cancel()
            }
        } catch is CancellationError where !Task.isCancelled {
            throw ModelServerError.unreachable("it no longer responds to health checks")
        }
    }
}
