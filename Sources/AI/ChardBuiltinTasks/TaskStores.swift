import CeleryWorker
import ChardAIClients
import ChardTenantStore
import Synchronization

/// The stores and models behind tasks: a worker's servers, or their stand-ins in a unit test.
package protocol TaskStores: Sendable {
    /// Runs a call of a user's task to these stores.
    func perform<Value>(for context: TaskContext, _ call: () async throws -> Value) async throws -> Value

    /// - Parameter queue: Each has connections of its own.
    func rows(for queue: String) throws -> any RowStore

    func vectors() throws -> Vectors

    /// - Parameters:
    ///   - model: Nil for `inference.embedding_model`.
    ///   - owner: Separates the cache entries of tenants and clients.
    func embed(_ texts: [String], model: String?, owner: String) async throws -> [[Float]]

    func complete(_ request: ModelRequest, owner: String) async throws -> ModelCompletion
}

extension TaskStores {
    package func perform<Value>(for context: TaskContext, _ call: () async throws -> Value) async throws -> Value {
        try await context.attempt(isIdempotent: false, call)
    }
}

extension Celery {
    private final class Slot: Sendable {
        let stores = Mutex<(any TaskStores)?>(nil)
    }

    /// Nil in a program that has not added them.
    package var taskStores: (any TaskStores)? { attachments.one(Slot.init).stores.withLock { $0 } }

    package func use(_ stores: any TaskStores) { attachments.one(Slot.init).stores.withLock { $0 = stores } }
}
