import CeleryProtocol
import Foundation

/// Tenants' rows, as tasks use them. ``TenantRows`` implements and documents the calls, and tests have an
/// implementation in memory.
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
    /// Inserts rows, unless an insert with the same record has been made.
    ///
    /// - Parameter task: The name of the insert's record.
    package func insert(_ rows: [NewTenantRow], tenant: Int, task: String) async throws -> Int {
        try await insert(rows, tenant: tenant, record: InsertRecord(task))
    }
}
