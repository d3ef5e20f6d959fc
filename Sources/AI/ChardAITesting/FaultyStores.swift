import ChardAI
import ChardAIClients
import ChardBuiltinTasks
import ChardTenantStore

/// Wraps a test's stores for its tasks, and injects the failures of ``StoreFaults``. The test's own calls bypass it.
struct FaultyStores: TaskStores {
    let stores: MemoryStores
    let faults: StoreFaults

    func perform<Value>(for context: TaskContext, _ call: () async throws -> Value) async throws -> Value {
        try await faults.perform(for: context) { try await stores.perform(for: context, call) }
    }

    func rows(for queue: String) throws -> any RowStore {
        try faults.require(.rows)
        return stores.rows(for: queue)
    }

    func vectors() throws -> Vectors {
        try faults.require(.vectors)
        return stores.vectors()
    }

    func embed(_ texts: [String], model: String?, isBulk: Bool, owner: String) throws -> [[Float]] {
        try faults.require(.models)
        return try stores.embed(texts, model: model, isBulk: isBulk, owner: owner)
    }

    func complete(_ request: ModelRequest, owner: String) async throws -> ModelCompletion {
        try faults.require(.models)
        return try await stores.complete(request, owner: owner)
    }
}
