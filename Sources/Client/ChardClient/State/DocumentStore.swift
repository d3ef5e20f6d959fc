import ChardState

/// Sessions (`celery.sessions`) or the state of agents (`celery.agents`): versioned JSON values in Redis.
///
/// ```swift
/// try await celery.sessions.create("s-17", Cart(items: []))
/// try await celery.sessions.update("s-17") { (cart: inout Cart) in cart.items.append("tea") }
/// ```
///
/// In a task, prefer `context.session`, whose writes are not repeated when the message is redelivered.
/// All methods throw ``SharedStateError``. After `unavailable`, a write may or may not have been applied.
public struct DocumentStore: Sendable {
    let celery: Celery
    let kind: StateKind

    /// Stores a new value.
    ///
    /// - Returns: The value's version.
    /// - Throws: `exists` if the ID is in use.
    @discardableResult
    public func create(_ id: String, _ value: some Encodable, ttl: Expiry = .default) async throws -> Int {
        try await withStorage { storage in
            let data = try storage.json(value, of: id)
            return try await storage.create(id, data, ttl: try ttl.lifetime).version
        }
    }

    /// Stores many new values in few round trips. This is much faster than creating them one by one.
    ///
    /// - Returns: The IDs that were in use already. Their values are not changed. If an ID is given twice, its first
    ///   value is stored.
    /// - Throws: The first error. Some values may have been created then.
    @discardableResult
    public func create<Value: Encodable & Sendable>(
        _ many: [(id: String, value: Value)],
        ttl: Expiry = .default
    ) async throws -> [String] {
        try await withStorage { storage in
            try await storage.createMany(many.map(\.id), ttl: try ttl.lifetime) { index, data throws(StateError) in
                try storage.append(many[index].value, of: many[index].id, to: &data)
            }
        }
    }

    /// Reads a value and its version.
    ///
    /// - Returns: Nil if there is no such value.
    public func read<Value: Decodable>(
        _ id: String,
        as type: Value.Type = Value.self
    ) async throws -> Versioned<Value>? {
        try await withStorage { storage in try await storage.read(id).map { try Versioned(decoding: $0, in: storage) } }
    }

    /// Reads many values in few round trips.
    ///
    /// - Returns: The values that exist, in the order of `ids`.
    public func read<Value: Decodable>(
        _ ids: [String],
        as type: Value.Type = Value.self
    ) async throws -> [(id: String, stored: Versioned<Value>)] {
        try await withStorage { storage in
            try await storage.readMany(ids).map { ($0.name, try Versioned(decoding: $0, in: storage)) }
        }
    }

    /// Stores a value.
    ///
    /// - Parameters:
    ///   - id: The session's or agent's ID.
    ///   - value: The new value.
    ///   - version: The version to replace. Nil creates the value or replaces any version.
    ///   - ttl: How long the value is kept from now.
    /// - Returns: The new version.
    /// - Throws: `conflict` if another version is stored, and `missing` if none is.
    @discardableResult
    public func write(
        _ id: String,
        _ value: some Encodable,
        ifVersion version: Int? = nil,
        ttl: Expiry = .default
    ) async throws -> Int {
        try await withStorage { storage in
            let data = try storage.json(value, of: id)
            guard let version else { return try await storage.put(id, data, ttl: try ttl.lifetime).version }
            let expected = StateDocument(name: id, version: version, data: [])
            return try await storage.replace(expected, with: data, ttl: try ttl.lifetime).version
        }
    }

    /// Changes a value without losing the changes of concurrent writers.
    ///
    /// - Parameters:
    ///   - id: The session's or agent's ID.
    ///   - initial: The value to change if none is stored. Without it, a missing value is an error.
    ///   - ttl: How long the value is kept from now.
    ///   - change: Called again after a conflict, so it must have no side effects. If it throws, nothing is written.
    @discardableResult
    public func update<Value: Codable>(
        _ id: String,
        default initial: Value? = nil,
        ttl: Expiry = .default,
        _ change: (inout Value) throws -> Void
    ) async throws -> Versioned<Value> {
        try await withStorage { storage in
            let initial = try initial.map { try storage.json($0, of: id) }
            let written = try await storage.update(id, initial: initial, ttl: try ttl.lifetime) { document in
                var value = try Versioned<Value>(decoding: document, in: storage).value
                return try storage.json(changing: &value, of: id, stored: document.data, by: change)
            }
            return try Versioned(decoding: written, in: storage)
        }
    }

    /// Deletes a value.
    ///
    /// - Returns: Whether the value existed.
    /// - Throws: `conflict` if `version` is given and another one is stored.
    @discardableResult
    public func delete(_ id: String, ifVersion version: Int? = nil) async throws -> Bool {
        try await withStorage { try await $0.delete(id, version: version) }
    }

    /// Sets how long the value is kept from now. Its version stays the same.
    ///
    /// - Returns: Whether the value exists.
    @discardableResult
    public func expire(_ id: String, _ ttl: Expiry) async throws -> Bool {
        try await withStorage { try await $0.expire(id, try ttl.lifetime) }
    }

    /// Reads how much longer a value is kept.
    ///
    /// - Returns: Nil if the value is missing or never expires.
    public func timeToLive(_ id: String) async throws -> Duration? {
        try await withStorage { try await $0.timeToLive(id) }
    }

    /// Follows the changes of one value, or of all values if `id` is nil.
    public func watch(_ id: String? = nil) async throws -> StateEvents { try await celery.watchState(kind, id) }

    /// Runs `body` with the storage of this kind of document, and converts its errors to ``SharedStateError``.
    private func withStorage<Result>(_ body: (any DocumentStorage) async throws -> Result) async throws -> Result {
        try await SharedStateError.converting { try await body(try celery.stateStorage.documents(kind)) }
    }
}
