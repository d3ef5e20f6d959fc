import ChardState

/// Counters in Redis that all processes add to (`celery.metrics`).
///
/// All methods throw ``SharedStateError``.
public struct MetricStore: Sendable {
    /// The value of a counter.
    public struct Reading: Sendable, Hashable {
        public var total: Int
        /// Each process's share of the total. Processes that have shut down are summed under `retired`.
        public var nodes: [String: Int]
    }

    let celery: Celery

    /// Adds to a counter in memory. The sum is written to Redis within a second, and when a worker shuts down.
    public func increment(service: String, name: String, by amount: Int = 1) throws {
        let counters = try celery.stateStorage.counters
        do {
            try counters.increment(service: service, metric: name, by: amount)
        } catch {
            throw SharedStateError(error)
        }
    }

    /// Writes this process's increments now. Call it before a program that is not a worker exits.
    public func flush() async throws { try await withStorage { try await $0.flush() } }

    /// Reads the increments that have been written. A counter that does not exist is 0.
    public func read(service: String, name: String) async throws -> Reading {
        let reading = try await withStorage { storage in
            try await storage.read(try MetricName(service: service, metric: name))
        }
        return Reading(total: reading.total, nodes: reading.nodes)
    }

    /// Removes a counter. A running process that has added to it restores its own part with its next write.
    ///
    /// - Returns: Whether the counter existed.
    @discardableResult
    public func delete(service: String, name: String) async throws -> Bool {
        try await withStorage { try await $0.delete(try MetricName(service: service, metric: name)) }
    }

    /// Follows the changes of one counter.
    public func watch(service: String, name: String) async throws -> StateEvents {
        let name = try await SharedStateError.converting { try MetricName(service: service, metric: name) }
        return try await celery.watchState(.metric, name.description)
    }

    /// Follows the changes of all counters.
    public func watch() async throws -> StateEvents { try await celery.watchState(.metric, nil) }

    private func withStorage<Result>(_ body: (any MetricStorage) async throws -> Result) async throws -> Result {
        try await SharedStateError.converting { try await body(try celery.stateStorage.counters) }
    }
}
