import CeleryProtocol
import Foundation

/// A row as it is stored. `id` rises with each insert of a tenant, also when the tenant moves to another server.
package struct TenantRow: Sendable, Hashable {
    /// The most rows of one query.
    package static let maxPage = 10_000

    package let id: Int64
    package let agentID: UUID
    package let tenantID: Int
    /// JSON text as `jsonb` shows it: keys once, without insignificant space.
    package let data: String
    package let createdAt: Timestamp
    /// `InsertRecord.task` of its insert.
    package var task: String?

    package init(id: Int64, agentID: UUID, tenantID: Int, data: String, createdAt: Timestamp) {
        (self.id, self.agentID, self.tenantID, self.data, self.createdAt) = (id, agentID, tenantID, data, createdAt)
    }
}
