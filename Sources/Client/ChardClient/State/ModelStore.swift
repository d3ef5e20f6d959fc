import ChardState

/// Model weights in Redis (`celery.models`), so that workers need not compute or download them again.
///
/// A reader always gets one complete version. All methods throw ``SharedStateError``.
public struct ModelStore: Sendable {
    /// The version and size of stored weights.
    public struct Info: Sendable, Hashable {
        public var name: String
        public var version: Int
        /// The size of the weights in bytes.
        public var size: Int

        init(_ info: ModelWeights.Info) {
            name = info.model
            version = info.version
            size = info.bytes
        }
    }

    let celery: Celery

    /// Stores up to 256 MiB of weights, and replaces any earlier version. Without `ttl`, they never expire.
    @discardableResult
    public func store(_ name: String, _ weights: [UInt8], ttl: Duration? = nil) async throws -> Info {
        let ttl = try ttl.map(Expiry.after)?.lifetime.resolved(standard: nil)
        return try await withStorage { Info(try await $0.store(name, weights, ttl: ttl)) }
    }

    /// Reads the current version of a model's weights.
    ///
    /// - Returns: Nil if there are no such weights.
    public func load(_ name: String) async throws -> Versioned<[UInt8]>? {
        try await withStorage { storage in
            guard let weights = try await storage.load(name) else { return nil }
            return Versioned(value: weights.data, version: weights.info.version)
        }
    }

    /// Reads the version and size without the weights.
    public func info(_ name: String) async throws -> Info? {
        try await withStorage { try await $0.info(name).map(Info.init) }
    }

    /// Deletes a model's weights.
    ///
    /// - Returns: Whether the weights existed.
    @discardableResult
    public func delete(_ name: String) async throws -> Bool { try await withStorage { try await $0.delete(name) } }

    /// Follows the changes of one model's weights, or of all if `name` is nil.
    public func watch(_ name: String? = nil) async throws -> StateEvents { try await celery.watchState(.model, name) }

    private func withStorage<Result>(_ body: (any WeightStorage) async throws -> Result) async throws -> Result {
        try await SharedStateError.converting { try await body(try celery.stateStorage.weights) }
    }
}
