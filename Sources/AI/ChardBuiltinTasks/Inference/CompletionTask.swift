import CeleryWorker
import ChardAIClients
import ChardHTTP
import ChardIO
import ChardInference

/// What the tasks that generate text have in common.
protocol CompletionTask: CeleryTask where Output == CompletionResult {
    static var isChat: Bool { get }
    /// Ollama's names: num_predict, temperature, seed, stop, …
    var options: JSONValue? { get }
    /// Whether the tokens are stored as PROGRESS while they come; default true.
    var progress: Bool? { get }
    /// Whether an answer may come from a cache, and is kept there; default: if the options make it deterministic.
    var cache: Bool? { get }
    var model: String { get }
    /// "json" or a JSON schema.
    var format: CeleryValue? { get }
    /// True, false, "low", "medium" or "high"; default: as the model is configured.
    var think: CeleryValue? { get }

    /// - Throws: `InferenceError` for arguments of the wrong kind.
    func request() throws -> ModelRequest
}

extension CompletionTask {
    func complete(_ inference: InferenceTasks, _ context: TaskContext) async throws -> CompletionResult {
        let begin = MonotonicTime.now
        let answer = try await answer(try request(), inference, context)
        let total = Duration.nanoseconds(MonotonicTime.now.nanoseconds(since: begin))
        return CompletionResult(answer, isChat: Self.isChat, total: total)
    }

    func answer(
        _ request: ModelRequest,
        _ inference: InferenceTasks,
        _ context: TaskContext
    ) async throws -> InferenceAnswer {
        let owner = context.cacheOwner
        let ask: @Sendable (InferenceService.Listener?) async throws -> InferenceAnswer = { listener in
            try await inference.service.complete(request, usesCache: cache, owner: owner, onProgress: listener)
        }
        return try await context.attempt {
            guard progress ?? true else { return try await ask(nil) }
            return try await TokenProgress(context: context, interval: inference.progressInterval).reporting(ask)
        }
    }

    /// The service at which the task needs a turn before it starts. Nil if it needs no call of its own.
    func service(_ inference: InferenceTasks, _ message: TaskMessage) async -> String? {
        guard let request = try? request() else { return nil }
        return await inference.service.service(for: request, usesCache: cache, owner: KeyScope(ownerOf: message).prefix)
    }

    /// A request with the arguments that both tasks have.
    func request(_ input: ModelRequest.Input) throws -> ModelRequest {
        var request = ModelRequest(model: model, input: input, options: try optionMap())
        if let format, !format.isNull { request.format = try format.forModel(name: "format") }
        switch think ?? .null {
        case .null: break
        case .bool(let isOn): request.think = isOn ? .on : .off
        case let level:
            request.think = level.stringValue.flatMap(ModelRequest.Thinking.init)
            guard request.think?.effort != nil else {
                throw InferenceError.invalid(#"think must be true, false, "low", "medium" or "high""#)
            }
        }
        return request
    }

    private func optionMap() throws -> [String: JSONValue] {
        switch options {
        case nil, .null?: return [:]
        case .object(let map)?: return map
        default: throw InferenceError.invalid("options must be a map, such as {\"temperature\": 0}")
        }
    }
}
