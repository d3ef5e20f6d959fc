import ChardAIClients

extension InferenceService {
    /// The vectors of texts, in their order, and where they came from.
    ///
    /// Each text is looked up for itself; those that no cache knows are sent with other requests' texts.
    ///
    /// - Parameters:
    ///   - usesCache: False: they are computed anew, and not kept.
    ///   - isBulk: Whether they are cached only in this process, so that they cannot fill Redis.
    ///   - owner: Only requests of the same owner share vectors.
    package func embeddings(
        of texts: [String],
        model: String,
        usesCache: Bool = true,
        isBulk: Bool = false,
        owner: String = ""
    ) async throws -> EmbeddingAnswer {
        try check(model: model)
        try check(texts)
        let parts = try started()
        count(.requests, texts.count)
        var answer = EmbeddingAnswer(model: model, vectors: Array(repeating: [], count: texts.count), hits: 0)
        var missing = Array(texts.indices)
        let keys = usesCache ? texts.map { CacheKey.scoped(CacheKey.embedding($0, model: model), to: owner) } : []
        if usesCache {
            missing = missing.filter { !Self.take(parts.cache.local(keys[$0]), $0, &answer) }
            let localHits = answer.hits
            if !isBulk {
                let formerKeys = owner.isEmpty ? missing.map { CacheKey.formerEmbedding(texts[$0], model: model) } : []
                let found = await parts.cache.shared(missing.map { keys[$0] }, formerKeys: formerKeys)
                missing = zip(missing, found).filter { !Self.take($1, $0, &answer) }.map(\.0)
            }
            let redisHits = answer.hits - localHits
            count(.localHits, localHits)
            count(.redisHits, redisHits)
            answer.cached = missing.isEmpty ? (redisHits > 0 ? .redis : .local) : nil
        }
        let made = try await vectors(
            of: missing.map { texts[$0] },
            keys: usesCache ? missing.map { keys[$0] } : nil,
            isBulk: isBulk,
            model
        )
        for (index, vector) in zip(missing, made) { answer.vectors[index] = vector.values }
        answer.instance = made.first?.instance
        return answer
    }

    /// Has texts embedded, and kept under their keys.
    ///
    /// If some fail, the others are still kept. A task that exceeds a server's rate limit then progresses with each
    /// attempt.
    private func vectors(
        of texts: [String],
        keys: [String]?,
        isBulk: Bool,
        _ model: String
    ) async throws -> [EmbeddingBatcher.Vector] {
        typealias Found = Result<(value: EmbeddingBatcher.Vector, isShared: Bool), any Error>

        guard !texts.isEmpty else { return [] }
        let (parts, batcher) = (try started(), batcher(model))
        let results = await withTaskGroup(of: (Int, Found).self) { group in
            for (index, text) in texts.enumerated() {
                group.addTask {
                    do {
                        guard let keys else { return (index, .success((try await batcher.vector(ofAny: text), false))) }
                        let found = try await parts.vectors.value(for: keys[index]) { _ in
                            try await batcher.vector(ofAny: text)
                        }
                        return (index, .success(found))
                    } catch {
                        return (index, .failure(error))
                    }
                }
            }
            return await group.reduce(into: [Int: Found]()) { $0[$1.0] = $1.1 }
        }
        if let keys {
            let made = results.compactMapValues { try? $0.get() }
            let own = made.filter { !$0.value.isShared }
            count(.joined, made.count - own.count)
            let entries = own.map { index, found in (key: keys[index], value: VectorBytes.encode(found.value.values)) }
            await parts.cache.store(entries, isShared: !isBulk)
        }
        // Waiting is free, so it must not hide an error that one of the texts may have caused.
        for case .failure(let error) in results.values where (error as? ServerOutage)?.mayBeCausedByCall != false {
            throw error
        }
        return try texts.indices.compactMap { try results[$0]?.get().value }
    }

    /// One call to an instance.
    func embedNow(_ takeTexts: EmbeddingBatcher.Texts, model: String) async throws -> [EmbeddingBatcher.Vector] {
        try await onSomeInstance(model) { server, attempt in
            let texts = try takeTexts()
            if attempt == 1 {
                count(.batches)
                count(.batchedTexts, texts.count)
            }
            let vectors = try await server.embed(texts, model: model).vectors
            return vectors.map { EmbeddingBatcher.Vector(values: $0, instance: server.address) }
        }
    }

    private func check(_ texts: [String]) throws {
        guard !texts.isEmpty else { throw InferenceError.invalid("texts must not be empty") }
        guard texts.count <= configuration.maxTexts else {
            throw InferenceError.invalid(
                "\(texts.count) texts are more than the \(configuration.maxTexts) that max_texts allows"
            )
        }
        for (number, text) in texts.enumerated() {
            guard !text.isEmpty else { throw InferenceError.invalid("texts[\(number)] must not be empty") }
            guard text.utf8.count <= configuration.maxPrompt else {
                throw InferenceError.invalid(
                    "texts[\(number)] has \(text.utf8.count) bytes, more than the \(configuration.maxPrompt) that "
                        + "max_prompt allows"
                )
            }
        }
    }

    private static func take(_ bytes: [UInt8]?, _ index: Int, _ answer: inout EmbeddingAnswer) -> Bool {
        guard let bytes, let vector = VectorBytes.decode(bytes) else { return false }
        answer.vectors[index] = vector
        answer.hits += 1
        return true
    }
}
