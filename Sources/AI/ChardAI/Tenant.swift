public import CeleryWorker
import ChardBuiltinTasks
import ChardTenantStore
public import Foundation

/// One tenant's data. No call can reach another tenant's.
///
/// Calls find the tenant's server, and follow the tenant when it moves. While that server is unavailable, they throw a
/// `TaskRetry`. Do not catch it: the task then waits in the broker, and starts again when the server is back. Other
/// errors are `ExceptionRecord`s.
public struct Tenant: Sendable {
    /// A stored value.
    public struct Row<Value> {
        /// Later rows have higher IDs.
        public let id: Int
        /// The agent that the row belongs to, or nil if it was inserted without one.
        public let agent: UUID?
        public let createdAt: Date
        public let value: Value
    }

    public let id: Int
    let access: StoreAccess

    package init(id: Int, access: StoreAccess) {
        self.id = id
        self.access = access
    }

    /// Stores each value as a row of JSON, all or none.
    ///
    /// A task that is redelivered or retried does not insert the same values again.
    ///
    /// - Parameters:
    ///   - values: Up to 100,000.
    ///   - agent: The agent that the rows belong to.
    ///   - key: For values that differ between attempts, such as generated text. A task inserts only once for each key.
    public func insert(_ values: [some Encodable], agent: UUID? = nil, key: String? = nil) async throws {
        guard values.count <= NewTenantRow.maxCount else {
            throw ExceptionRecord.valueError(
                "\(values.count) rows are too many for one insert; the limit is \(NewTenantRow.maxCount)"
            )
        }

        let agent = agent ?? AgentArgument.none
        var digest = RowsDigest()
        let rows = try values.map { value in
            let json = try CeleryEncoder().json(value)
            if key == nil { digest.add(json) }
            return NewTenantRow(agentID: agent, data: String(decoding: json, as: UTF8.self))
        }

        let writeID = access.writeID(key: key) { "\(id) \(agent) \(digest.value)" }
        let insertedCount = try await access.callRows { try await $0.insert(rows, tenant: id, task: writeID) }
        if insertedCount == 0 {
            access.writes?.note(skippedInsert: writeID, tenant: id)
        }
    }

    /// Returns a page of rows, oldest first. The last page has fewer than `limit` rows.
    ///
    /// - Parameters:
    ///   - type: Every row of the page must decode as this type.
    ///   - containing: Members that a row must have, as in PostgreSQL's `@>`: `["kind": "article"]`.
    ///   - agent: Only this agent's rows.
    ///   - since: The earliest creation time.
    ///   - until: Only rows that were created before this time.
    ///   - after: The ID of the previous page's last row.
    ///   - limit: From 1 to 10,000.
    public func rows<Value: Decodable>(
        of type: Value.Type,
        containing: CeleryMap = [:],
        agent: UUID? = nil,
        since: Date? = nil,
        until: Date? = nil,
        after: Int? = nil,
        limit: Int = 100
    ) async throws -> [Row<Value>] {
        guard (1...TenantRow.maxPage).contains(limit) else {
            throw ExceptionRecord.valueError("limit must be from 1 to \(TenantRow.maxPage), not \(limit)")
        }

        let requiredJSON =
            containing.isEmpty ? nil : String(decoding: JSONWriter.bytes(.map(containing)), as: UTF8.self)
        let rows = try await access.callRows { store in
            try await store.query(
                tenant: id,
                agent: agent,
                containing: requiredJSON,
                since: since.map { Timestamp($0) },
                until: until.map { Timestamp($0) },
                after: after.map { Int64($0) },
                limit: limit
            )
        }
        if let prefix = access.ownInserts {
            access.writes?.note(read: rows, ownInserts: prefix)
        }

        return try rows.map { row in
            Row(
                id: Int(row.id),
                agent: row.agentID == AgentArgument.none ? nil : row.agentID,
                createdAt: Date(timeIntervalSince1970: row.createdAt.secondsSince1970),
                value: try row.decoded(as: type)
            )
        }
    }

    /// Deletes the rows with these IDs, if they exist.
    ///
    /// A task that replaces rows by inserting and deleting keeps the new ones when it is repeated.
    public func delete(rows ids: [Int]) async throws {
        let deletable = access.writes?.deletable(ids, tenant: id) ?? ids
        if deletable.count < ids.count, case .task(let context) = access {
            context.logger.warning(
                """
                kept \(ids.count - deletable.count) rows of tenant \(id), because an earlier attempt of this task \
                inserted them and this one read them before that insert; use keyed rows for data that changes
                """
            )
        }

        let ids = deletable.map { Int64($0) }
        guard !ids.isEmpty else { return }
        _ = try await access.callRows { try await $0.delete(tenant: id, ids: ids, ownInserts: access.ownInserts) }
    }

    /// One of the tenant's vector collections. Its first document creates it.
    ///
    /// - Parameter name: Up to 100 characters from a-z, A-Z, 0-9, `.`, `_` and `-`.
    public func collection(_ name: String) -> Collection { Collection(tenant: self, name: name) }
}

extension Tenant.Row: Sendable where Value: Sendable {}
