import CeleryProtocol
import ChardPostgres
import Foundation

extension TenantRows {
    /// Rows of a tenant in the order of their ids; the next page begins after the last id of this one.
    ///
    /// Replicas answer in turn where the layout has them: what was written a moment ago may be missing there. The primary
    /// answers when a replica can't, or does not know of the tenant yet.
    ///
    /// - Parameters:
    ///   - containing: JSON text that `data` must contain, as `jsonb @>` defines it.
    ///   - since: The earliest moment of creation.
    ///   - until: The moment of creation that is too late.
    ///   - after: The id after which to begin.
    ///   - limit: The most rows; below 1 counts as none.
    /// - Throws: `TenantError`, or `CancellationError`.
    package func query(
        tenant: Int,
        agent: UUID? = nil,
        containing: String? = nil,
        since: Timestamp? = nil,
        until: Timestamp? = nil,
        after: Int64? = nil,
        limit: Int
    ) async throws -> [TenantRow] {
        guard limit > 0 else { return [] }
        var select = TenantSelect(tenant: tenant, limit: limit)
        if let agent { select.add("agent_id = ?::uuid", .text(agent.uuidString)) }
        if let containing { select.add("data @> ?::jsonb", .text(containing)) }
        if let since {
            select.add("created_at >= \(PostgresTime.timestamp("?::bigint"))", .int(PostgresTime.since2000(since)))
        }
        if let until {
            select.add("created_at < \(PostgresTime.timestamp("?::bigint"))", .int(PostgresTime.since2000(until)))
        }
        if let after { select.add("id > ?::bigint", .int(after)) }
        let statement = select.statement
        return try await onOwner(of: tenant) { shard, _ in
            let statements =
                [TenantWrite.setTenant(tenant)] + InsertOrder.settle(tenant) + [statement, TenantSelect.check(tenant)]
            let ask = { (pool: PostgresPool) in try await shard.call(on: pool) { try await pool.pipeline(statements) } }
            if let replica = shard.replica, let answers = try? await ask(replica) {
                return try TenantSelect.rows(answers[3], tenant)
            }
            return try TenantSelect.rows(await ask(shard.primary)[3], tenant)
        }
    }

    /// Deletes the tenant's rows with these IDs.
    ///
    /// That a task wrote stays known, so that a task delivered again does not bring rows back.
    ///
    /// - Parameter ownInserts: The prefix of the caller's own inserts. One that loses a row no longer counts as done.
    /// - Returns: How many rows were deleted.
    /// - Throws: `TenantError`, or `CancellationError`.
    package func delete(tenant: Int, ids: [Int64], ownInserts: String? = nil) async throws -> Int {
        let delete = PostgresStatement(
            """
            WITH deleted AS (
                DELETE FROM public.agent_data WHERE tenant_id = $1 AND id = ANY ($2::bigint[]) RETURNING task_id
            ), marked AS (
                INSERT INTO chard.task_writes (task_id, row_count)
                SELECT DISTINCT task_id || '\(InsertRecord.deletedMark)', 0 FROM deleted WHERE starts_with(task_id, $3)
                ON CONFLICT DO NOTHING
            ) SELECT count(*) FROM deleted
            """,
            [.int(tenant), ArrayText.of(ids.map { Int($0) }), ownInserts.map(PostgresValue.text) ?? .null]
        )
        return try await onPrimary(of: tenant) { shard, _ in
            let statements = [TenantWrite.setTenant(tenant), delete]
            let count = try await shard.primary.pipeline(statements, timeout: .seconds(600))[1][0].int(0)
            if count == 0 { _ = try await shard.primary.pipeline([.waitForReplicas]) }
            return count
        }
    }
}
