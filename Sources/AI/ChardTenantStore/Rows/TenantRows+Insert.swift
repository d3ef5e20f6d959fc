import ChardPostgres
import Foundation

extension TenantRows {
    /// From so many rows on, COPY is faster than one INSERT, although it takes more round trips.
    private static var copyThreshold: Int { 50 }

    /// Writes rows for a tenant, all or none, once for each task.
    ///
    /// - Returns: How many rows were written; 0 when the write of this record was carried out before.
    /// - Throws: `TenantError`, or `CancellationError`.
    package func insert(_ rows: [NewTenantRow], tenant: Int, record: InsertRecord) async throws -> Int {
        guard !rows.isEmpty else { return 0 }
        if let row = rows.firstIndex(where: { $0.data.utf8.contains(0) }) {
            throw TenantError.malformedJSON(row: row, reason: "U+0000 can't be stored")
        }
        do {
            return try await onPrimary(of: tenant) { [layout] shard, mayHaveHappened in
                let partition = try await shard.partition(of: tenant, layout)
                let write = TenantWrite(rows: rows, tenant: tenant, record: record, takesTurn: shard.hasReplicas)
                let count = try await Self.store(write, in: partition.name, on: shard.primary, mayHaveHappened)
                await shard.tidyIfDue()
                return count
            }
        } catch TenantError.malformedJSON(nil, let reason) {
            throw TenantError.malformedJSON(row: await malformedRow(rows, tenant), reason: reason)
        }
    }

    private static func store(
        _ write: TenantWrite,
        in partition: String,
        on pool: PostgresPool,
        _ mayHaveHappened: Bool
    ) async throws -> Int {
        let count =
            write.rows.count < copyThreshold
            ? try await write.insert(into: pool)
            : try await write.copy(into: partition, on: pool)
        guard count == 0 else { return count }
        let earlier = try await write.earlier(on: pool)
        // An attempt of this call whose answer was lost may be the write that was carried out before.
        guard let earlier, earlier.isDeleted else { return mayHaveHappened ? earlier?.count ?? 0 : 0 }
        var again = write
        again.record = write.record.next
        let stored = try await store(again, in: partition, on: pool, mayHaveHappened)
        try await write.deleteRest(of: earlier, on: pool)
        return stored
    }

    /// Throws what `insert` would, as far as that is known without writing. Call it before a write elsewhere that
    /// cannot be undone.
    package func prepare(_ rows: [NewTenantRow], tenant: Int) async throws {
        try NewTenantRow.check(rows)
        try await onPrimary(of: tenant) { [layout] shard, _ in _ = try await shard.partition(of: tenant, layout) }
    }

    /// The first row that `jsonb` refuses, by halving; nil when the server can't be asked.
    private func malformedRow(_ rows: [NewTenantRow], _ tenant: Int) async -> Int? {
        guard let name = routes.server(of: tenant), let pool = shards[name]?.primary else { return nil }
        var range = 0..<rows.count
        while range.count > 1 {
            let half = range.lowerBound..<(range.lowerBound + range.count / 2)
            let text = TenantWrite.arrayLiteral(rows[half].lazy.map(\.data))
            do {
                _ = try await pool.query("SELECT count(*) FROM unnest($1::jsonb[])", [.text(text)])
                range = half.upperBound..<range.upperBound
            } catch {
                guard case .malformedJSON = TenantRefusal(error, server: name).error as? TenantError else { return nil }
                range = half
            }
        }
        return range.lowerBound
    }
}
