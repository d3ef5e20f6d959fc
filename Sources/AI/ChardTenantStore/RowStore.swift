import CeleryProtocol
import Foundation

/// Tenants' rows, as tasks use them. ``TenantRows`` documents the calls.
package protocol RowStore: Sendable {
    func prepare(_ rows: [NewTenantRow], tenant: Int) async throws

    func insert(_ rows: [NewTenantRow], tenant: Int, record: InsertRecord) async throws -> Int

    func query(
        tenant: Int,
        agent: UUID?,
        containing: String?,
        since: Timestamp?,
        until: Timestamp?,
        after: Int64?,
        limit: Int
    ) async throws -> [TenantRow]

    func delete(tenant: Int, ids: [Int64], ownInserts: String?) async throws -> Int

    func deleteAll(of tenant: Int) async throws -> Int

    func run(_ operation: KeyedOperation, tenant: Int) async throws -> [KeyedRow]

    func read<Value: Sendable>(
        tenant: Int,
        _ body: @escaping @Sendable (any RowTransaction) async throws -> Value
    ) async throws -> Value

    func write(
        tenant: Int,
        record: String,
        _ body: @escaping @Sendable (any RowTransaction) async throws -> String?
    ) async throws -> String?
}

extension RowStore {
    /// - Parameter task: The name of the insert's record.
    package func insert(_ rows: [NewTenantRow], tenant: Int, task: String) async throws -> Int {
        try await insert(rows, tenant: tenant, record: InsertRecord(task))
    }
}
