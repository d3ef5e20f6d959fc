import CeleryProtocol
import Foundation

/// A row to be written for a tenant.
package struct NewTenantRow: Sendable, Hashable {
    /// The most rows of one write.
    package static let maxCount = 100_000

    package var agentID: UUID
    /// A JSON text, stored as `jsonb`.
    package var data: String
    /// nil: the server's time of the insert.
    package var createdAt: Timestamp?

    package init(agentID: UUID, data: String, createdAt: Timestamp? = nil) {
        self.agentID = agentID
        self.data = data
        self.createdAt = createdAt
    }

    /// Throws if a row has the character U+0000, which `jsonb` cannot store.
    package static func check(_ rows: [NewTenantRow]) throws(TenantError) {
        guard let row = rows.firstIndex(where: { hasNUL($0.data) }) else { return }
        throw .malformedJSON(row: row, reason: "U+0000 can't be stored")
    }

    static func hasNUL(_ json: String) -> Bool {
        var rest = json.utf8[...]
        while let backslash = rest.firstIndex(of: UInt8(ascii: "\\")) {
            rest = rest[backslash...].dropFirst()
            if rest.starts(with: "u0000".utf8) { return true }
            rest = rest.dropFirst()
        }
        return false
    }
}
