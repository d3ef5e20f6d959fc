import ChardRedis

extension StateDocuments {
    /// So many commands go out in one write.
    static let part = 1_000
    /// So many such writes are under way at once.
    private static let width = 4

    /// Reads many in few round trips.
    ///
    /// - Returns: Those that exist, in the order of `names`.
    package func readMany(_ names: [String]) async throws(StateError) -> [StateDocument] {
        try await inParts(names.count) { part throws(StateError) in
            let names = names[part]
            var keys: [String] = []
            for (name, prefix) in zip(names, try await prefixes(of: names)) { keys.append(prefix + (try kind.key(name))) }
            let values = try await pipeline(keys.map { RedisCommand("GET", key: $0) }, key: keys[0])
            var documents: [StateDocument] = []
            for ((name, key), value) in zip(zip(names, keys), values) {
                if let document = try document(name, key: key, value) { documents.append(document) }
            }
            return documents
        }
    }

    func pipeline(_ commands: [RedisCommand], key: String) async throws(StateError) -> [RedisValue] {
        do throws(RedisError) {
            return try await client.pipeline(commands, timeout: options.timeout)
        } catch {
            throw StateError.from(error, key: key)
        }
    }

    /// Works through many items part by part, ``width`` parts at a time: while one is answered, others are written.
    ///
    /// After an error no new part is begun.
    func inParts<Found: Sendable>(
        _ count: Int,
        _ work: @escaping @Sendable (Range<Int>) async throws(StateError) -> [Found]
    ) async throws(StateError) -> [Found] {
        guard count > Self.part else { return count == 0 ? [] : try await work(0..<count) }
        let parts = stride(from: 0, to: count, by: Self.part).map { $0..<min(count, $0 + Self.part) }
        let outcome = await withTaskGroup(of: (Int, Result<[Found], StateError>).self) { group in
            var found = [[Found]](repeating: [], count: parts.count)
            var failure: StateError?
            var next = 0
            func begin() {
                guard failure == nil, next < parts.count else { return }
                let index = next
                next += 1
                group.addTask { (index, await Self.outcome { () throws(StateError) in try await work(parts[index]) }) }
            }
            for _ in 0..<Self.width { begin() }
            for await (index, result) in group {
                switch result {
                case .success(let part): found[index] = part
                case .failure(let error): failure = failure ?? error
                }
                begin()
            }
            return failure.map { Result.failure($0) } ?? .success(found)
        }
        return try outcome.get().flatMap { $0 }
    }

    private static func outcome<Value: Sendable>(
        _ body: @Sendable () async throws(StateError) -> Value
    ) async -> Result<Value, StateError> {
        do throws(StateError) {
            return .success(try await body())
        } catch {
            return .failure(error)
        }
    }
}
