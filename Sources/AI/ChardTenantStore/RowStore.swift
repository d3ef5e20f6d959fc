import CeleryProtocol
import Foundation

/// Tenants' rows, as tasks use them. ``TenantRows`` documents the calls.
package protocol RowStore: Sendable {
    func prepare(_ rows: [NewTenantRow], tenant: Int) async throws

    func insert(_ rows: [NewTenantRow], tenant: Int, task: String) async throws -> Int

    func query(
        tenant: Int,
        agent: UUID?,
        containing: String?,
        since: Timestamp?,
        until: Timestamp?,
        after: Int64?,
        limit: Int
    ) async throws -> [TenantRow]

    func delete(tenant: Int, ids: [Int64]?) async throws -> Int
}
