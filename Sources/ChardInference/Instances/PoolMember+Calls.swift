import ChardAIClients

/// Its calls may take minutes to begin. They end when it does not even answer its checks any more.
extension PoolMember: ModelServer {
    var address: String { server.address }

    func models() async throws -> [String] { try await server.models() }

    func complete(
        _ request: ModelRequest,
        onText: @escaping @Sendable (String) -> Void
    ) async throws -> ModelCompletion {
        try await whileAlive { call in
            try await self.server.complete(request) { text in
                // From now on its answer tells whether it is alive.
                self.forget(call)
                onText(text)
            }
        }
    }

    func embed(_ texts: [String], model: String) async throws -> ModelEmbeddings {
        try await whileAlive { _ in try await self.server.embed(texts, model: model) }
    }

    private func whileAlive<Answer: Sendable>(
        _ work: @escaping @Sendable (_ call: Int) async throws -> Answer
    ) async throws -> Answer {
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
