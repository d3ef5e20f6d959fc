import ChardAIClients
import ChardHTTP

/// Wraps a vector store in a circuit breaker. While the store is down, its calls end at once with a ``ServerOutage``.
package struct WatchedVectorStore: VectorStore {
    /// In effect no timeout: the circuit breaker ends a write whose store stops responding.
    private static let writeTimeout = Duration.seconds(86_400)

    package let health: ServerHealth
    /// The bounds on calls in flight, or nil if the store has none. Writes have their own, so that slow ones hold up no
    /// search.
    package let readBound: ServerChoice.Server?
    package let writeBound: ServerChoice.Server?
    private let store: any VectorStore

    package init(_ store: any VectorStore, maxCalls: Int? = nil, report: @escaping @Sendable (ServerOutage) -> Void) {
        self.store = store
        var rules = ServerRules()
        rules.trustsProbes = true
        health = ServerHealth(
            name: "vector store \(store.name)",
            rules: rules,
            probe: { _ in await Self.probe(store) },
            error: { VectorError(.unreachable(store: store.name), "vector store \(store.name): \($0)") },
            report: report
        )
        readBound = maxCalls.map { [health] in ServerChoice.Server(name: health.name, maxCalls: $0) }
        writeBound = maxCalls.map { [health] in ServerChoice.Server(name: "\(health.name) (writes)", maxCalls: $0) }
    }

    /// Returns why the store is unavailable, or nil if it responds.
    private static func probe(_ store: any VectorStore) async -> String? {
        do {
            try await store.check()
            return nil
        } catch {
            // A store that denies access is not down. Each call reports the denial itself.
            guard let error = error as? VectorError, error.isRetriable else { return nil }
            if case .refused(let status)? = error.request?.code {
                // It responds, although it limits the rate of requests.
                if status == 429 { return nil }
                if case .rejected(let reason, _) = symptom(of: error) { return reason }
            }
            return String(error.description.trimmingPrefix("vector store \(store.name): "))
        }
    }

    package var name: String { store.name }
    package var address: String { store.address }
    package var recordStore: (any VectorRecordStore)? { store.recordStore }

    package func check() async throws { try await store.check() }

    package func collections() async throws -> [VectorCollection] {
        try await call("") { try await $0.collections() }
    }

    package func describe(_ collection: String) async throws -> VectorCollection? {
        try await call(collection) { try await $0.describe(collection) }
    }

    package func create(_ collection: VectorCollection) async throws -> VectorCollection {
        try await write(collection.name) { try await $0.create(collection) }
    }

    package func deleteCollection(_ collection: String) async throws -> Bool {
        try await write(collection) { try await $0.deleteCollection(collection) }
    }

    package func upsert(_ points: [VectorPoint], into collection: String) async throws {
        try await write(collection) { try await $0.upsert(points, into: collection) }
    }

    package func add(_ points: [VectorPoint], into collection: String) async throws {
        try await write(collection) { try await $0.add(points, into: collection) }
    }

    package func points(_ ids: [String], in collection: String) async throws -> [VectorPoint] {
        try await call(collection) { try await $0.points(ids, in: collection) }
    }

    package func ids(in collection: String) async throws -> [String] {
        try await call(collection) { try await $0.ids(in: collection) }
    }

    package func search(
        _ vector: [Float],
        in collection: String,
        limit: Int,
        where filter: VectorFilter?
    ) async throws -> [VectorMatch] {
        try await call(collection) { try await $0.search(vector, in: collection, limit: limit, where: filter) }
    }

    package func delete(ids: [String], from collection: String) async throws {
        try await write(collection) { try await $0.delete(ids: ids, from: collection) }
    }

    package func delete(where filter: VectorFilter, from collection: String) async throws {
        try await write(collection) { try await $0.delete(where: filter, from: collection) }
    }

    package func count(_ collection: String) async throws -> Int {
        try await call(collection) { try await $0.count(collection) }
    }

    /// Runs a write for as long as the store's heartbeat answers. A store finishes a write whose client has left, so
    /// a timeout and a retry would only lengthen its queue.
    private func write<Value: Sendable>(
        _ collection: String,
        _ body: @escaping @Sendable (any VectorStore) async throws -> Value
    ) async throws -> Value {
        try await call(collection, isWrite: true) { store in
            try await HTTPService.$timeoutOverride.withValue(Self.writeTimeout) { try await body(store) }
        }
    }

    private func call<Value: Sendable>(
        _ collection: String,
        isWrite: Bool = false,
        _ body: @escaping @Sendable (any VectorStore) async throws -> Value
    ) async throws -> Value {
        var turn: CallTurn?
        if let bound = isWrite ? writeBound : readBound {
            turn = try await ServerCalls.caller?.turn(at: ServerChoice(bound.name, at: [bound]))
        }
        defer { turn?.end() }
        return try await health.call(scope: collection, symptom: Self.symptom) { try await body(store) }
    }

    private static func symptom(of error: any Error) -> Symptom {
        guard let error = error as? VectorError, error.isRetriable else { return .harmless }
        guard let request = error.request, case .refused(let status) = request.code else { return .suspect }
        return Symptom(busyStatus: status, retryAfter: request.retryAfter) ?? .suspect
    }
}
