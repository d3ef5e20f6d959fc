import CeleryWorker
import ChardAIClients
import ChardTenantStore
import Synchronization

/// The stores and models behind tasks: a worker's servers, or their stand-ins in a unit test.
package protocol TaskStores: Sendable {
    /// - Parameter queue: Each has connections of its own.
    func rows(for queue: String) throws -> any RowStore

    func vectors() throws -> Vectors

    /// - Parameters:
    ///   - model: Nil for `inference.embedding_model`.
    ///   - owner: Separates the cache entries of tenants and clients.
    func embed(_ texts: [String], model: String?, owner: String) async throws -> [[Float]]

    func complete(_ request: ModelRequest, owner: String) async throws -> ModelCompletion
}

extension Celery {
    private final class Slot: Sendable {
        let stores = Mutex<(any TaskStores)?>(nil)
    }

    /// Nil in a program that has not added them.
    package var taskStores: (any TaskStores)? { attachments.one(Slot.init).stores.withLock { $0 } }

    package func use(_ stores: any TaskStores) { attachments.one(Slot.init).stores.withLock { $0 = stores } }
}
