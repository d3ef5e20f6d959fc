import ChardAITesting

/// A task whose body each test supplies.
struct ScriptedTask: CeleryTask {
    static let name = "scripted"
    static let options = TaskOptions(
        retry: RetryPolicy(maxRetries: 2, backoff: .exponential(), retries: { _ in false })
    )
}

extension TestStores {
    func run(_ body: @escaping @Sendable (TaskContext) async throws -> Void) async throws {
        let worker = try TestWorker(stores: self) {
            $0.register(ScriptedTask.self) { _, context in try await body(context) }
        }
        try await worker.run(ScriptedTask())
    }

    func values<Value: Decodable>(_ type: Value.Type, of id: Int = 7) async throws -> [Value] {
        try await tenant(id).rows(of: type).map(\.value)
    }
}
