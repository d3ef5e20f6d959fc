import CeleryWorker
import ChardAIClients
import ChardTenantStore
import Synchronization

/// The stores and models behind tasks: a worker's servers, or their stand-ins in a unit test.
package protocol TaskStores: Sendable {
    /// Runs a call that an app's task makes to these stores, and turns its transient errors into retries.
    func perform<Value>(for context: TaskContext, _ call: () async throws -> Value) async throws -> Value

    /// Returns the tenants' rows. Each queue has its own connections.
    func rows(for queue: String) throws -> any RowStore

    /// Returns the vector collections.
    func vectors() throws -> Vectors

    /// Returns the vectors of the texts, in their order.
    ///
    /// - Parameters:
    ///   - model: The model's name, or nil for `inference.embedding_model`.
    ///   - isBulk: Whether to keep the vectors out of the cache in the result backend, which they could fill.
    ///   - owner: Separates the cache entries of tenants and clients.
    func embed(_ texts: [String], model: String?, isBulk: Bool, owner: String) async throws -> [[Float]]

    /// Returns a model's response to a request. `owner` separates cache entries, as for `embed`.
    func complete(_ request: ModelRequest, owner: String) async throws -> ModelCompletion
}

extension TaskStores {
    package func perform<Value>(for context: TaskContext, _ call: () async throws -> Value) async throws -> Value {
        try await context.attempt(isIdempotent: false, call)
    }
}

extension Celery {
    /// The attachment in which an app keeps its stores.
    private final class StoresAttachment: Sendable {
        let stores = Mutex<(any TaskStores)?>(nil)
    }

    /// The stores that the app's tasks use, or nil in a program that has not added any.
    package var taskStores: (any TaskStores)? { attachments.one(StoresAttachment.init).stores.withLock { $0 } }

    /// Makes the app's tasks use these stores.
    package func use(_ stores: any TaskStores) {
        attachments.one(StoresAttachment.init).stores.withLock { $0 = stores }
    }
}
