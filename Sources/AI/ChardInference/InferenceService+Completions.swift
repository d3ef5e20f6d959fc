import CeleryProtocol
import ChardAIClients
import ChardHTTP
import ChardIO
import Foundation
import Synchronization

extension InferenceService {
    /// The answer to a prompt or a conversation.
    ///
    /// - Parameters:
    ///   - usesCache: False: it is generated for this request alone, and not kept. nil: true if the request is
    ///     deterministic.
    ///   - owner: Only requests of the same owner share answers.
    ///   - onProgress: Told how far it is after every piece of text, in order; must not block. Not called for an answer
    ///     that was kept.
    package func complete(
        _ request: ModelRequest,
        usesCache: Bool? = nil,
        owner: String = "",
        onProgress: Listener? = nil
    ) async throws -> InferenceAnswer {
        try check(request)
        let parts = try started()
        count(.requests)
        guard usesCache ?? request.isDeterministic else {
            return try await generate(request, onProgress ?? { _ in }).answer(request.model, isShared: false)
        }
        let key = CacheKey.scoped(CacheKey.completion(request), to: owner)
        if let kept = Self.decode(parts.cache.local(key), .local) {
            count(.localHits)
            return kept.answer(request.model, isShared: false)
        }
        let found = try await parts.completions.value(for: key, listener: onProgress) { report in
            let formerKeys = owner.isEmpty ? [CacheKey.formerCompletion(request)] : []
            let stored = await parts.cache.shared([key], formerKeys: formerKeys)
            if let kept = Self.decode(stored[0], .redis) { return kept }
            let made = try await self.generate(request, report)
            let isEmpty = made.completion.text.isEmpty && made.completion.toolCalls.isEmpty
            if !isEmpty, let bytes = try? JSONEncoder().encode(made) { await parts.cache.store([(key, Array(bytes))]) }
            return made
        }
        if found.value.cached == .redis { count(.redisHits) } else if found.isShared { count(.joined) }
        return found.value.answer(request.model, isShared: found.isShared)
    }

    private func generate(_ request: ModelRequest, _ report: @escaping Listener) async throws -> KeptCompletion {
        let begin = MonotonicTime.now
        let preferred = request.preferredInstance
        let made = try await onSomeInstance(request.model, preferring: preferred) { server, attempt in
            let address = server.address
            warnAboutIgnoredOptions(of: request, at: address)
            let progress = Mutex(
                (news: InferenceProgress(text: "", tokens: 0, instance: address, attempt: attempt), first: Int64?.none)
            )
            let attemptBegin = MonotonicTime.now
            let completion = try await server.complete(request) { piece in
                let news = progress.withLock { progress in
                    if progress.first == nil { progress.first = MonotonicTime.now.nanoseconds(since: begin) }
                    progress.news.text += piece.text
                    progress.news.thinking += piece.thinking
                    progress.news.tokens += 1
                    return progress.news
                }
                report(news)
            }
            return KeptCompletion(
                completion: completion,
                instance: address,
                firstTokenMicroseconds: progress.withLock { $0.first.map { $0 / 1000 } },
                upstreamMicroseconds: MonotonicTime.now.nanoseconds(since: attemptBegin) / 1000
            )
        }
        if let problem = request.problem(with: made.completion) { throw InferenceError.invalid(problem) }
        return made
    }

    private func check(_ request: ModelRequest) throws {
        try check(model: request.model)
        try ModelOptions.check(request.options)
        try Self.check(format: request.format)
        try ChatMessages.check(tools: request.tools)
        let size: Int
        switch request.input {
        case .prompt(let prompt, let system):
            guard !prompt.isEmpty else { throw InferenceError.invalid("prompt must not be empty") }
            size = prompt.utf8.count + (system?.utf8.count ?? 0)
        case .messages(let messages):
            guard !messages.isEmpty else { throw InferenceError.invalid("messages must not be empty") }
            let tools = request.tools.isEmpty ? 0 : try Self.size(of: .array(request.tools), "tools")
            size = try Self.size(of: .array(messages.map(\.json)), "messages") + tools
        }
        guard size <= configuration.maxPrompt else {
            throw InferenceError.promptTooLarge(bytes: size, limit: configuration.maxPrompt)
        }
    }

    private static func check(format: CeleryValue?) throws {
        switch format {
        case nil, .string("json")?: return
        case .map?: _ = try size(of: format ?? .null, "format")
        default: throw InferenceError.invalid("format must be \"json\" or a JSON schema")
        }
    }

    /// Bytes of JSON text, which has no word for what is not finite.
    private static func size(of value: CeleryValue, _ name: String) throws -> Int {
        guard value.hasOnlyFiniteNumbers else { throw InferenceError.invalid("\(name) must contain only finite numbers") }
        return value.plainJSON.count
    }

    private static func decode(_ bytes: [UInt8]?, _ level: CacheLevel) -> KeptCompletion? {
        guard let bytes, var kept = try? JSONDecoder().decode(KeptCompletion.self, from: Data(bytes)) else {
            return nil
        }
        kept.cached = level
        return kept
    }
}
